package model

// Firmware starts a machine before its operating system.
type Firmware string

// All kinds of firmware.
const (
	FirmwareBIOS   Firmware = "bios"        // the empty Firmware means the same
	FirmwareUEFI   Firmware = "uefi"        // stores its settings in the machine's NVRAM
	FirmwareSecure Firmware = "uefi-secure" // UEFI that only starts software signed with Microsoft's keys
)

// NVRAMSize is the size of an NVRAM volume. The firmware's flash is at its beginning.
const NVRAMSize = MinVolumeSize

// TPMSize is the size of a TPM volume (docs/FORMATS.md).
const TPMSize = MinVolumeSize

// UEFI reports whether the firmware has an NVRAM.
func (f Firmware) UEFI() bool { return f == FirmwareUEFI || f == FirmwareSecure }

// Validate returns why the value is invalid, or nil.
func (f Firmware) Validate() error {
	switch f {
	case "", FirmwareBIOS, FirmwareUEFI, FirmwareSecure:
		return nil
	}
	return Errorf(Invalid, "a machine's firmware is bios, uefi or uefi-secure, not %.20q", f)
}

// BootFiles returns the kernel and the initial RAM disk of a machine that is started without a boot loader.
func (v VM) BootFiles() (all []FileRef) {
	if v.Boot == nil {
		return nil
	}
	for _, f := range []FileRef{v.Boot.Kernel, v.Boot.Initrd} {
		if f.SHA256 != "" {
			all = append(all, f)
		}
	}
	return all
}

// Volumes returns all volumes of a machine: its disks, then its NVRAM, then its TPM.
func (v VM) Volumes() []VolumeID {
	var all []VolumeID
	for _, d := range v.Disks {
		all = append(all, d.Volume)
	}
	if v.NVRAM != 0 {
		all = append(all, v.NVRAM)
	}
	if v.TPM != 0 {
		all = append(all, v.TPM)
	}
	return all
}
