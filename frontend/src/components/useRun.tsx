import { notifications } from '@mantine/notifications';
import i18next from 'i18next';
import { useCallback, useState } from 'react';
import { Problem } from './Problem';

const frame = () => ({
  withBorder: true,
  closeButtonProps: { 'aria-label': i18next.t('action.close') },
});

/** Shows a short notification that something was done. */
export function said(message: string): void {
  notifications.show({ message, color: 'tarn', autoClose: 3500, ...frame() });
}

/** Shows a warning until the user closes it. */
export function warned(message: string): void {
  notifications.show({ message, color: 'orange', autoClose: false, ...frame() });
}

/**
 * Runs the action of a button that has no dialog. An error is shown until the user closes it. After
 * a success, the given message is shown briefly.
 */
export function useRun(): {
  busy: boolean;
  run: (work: () => Promise<unknown>, success?: string) => void;
} {
  const [busy, setBusy] = useState(false);
  const run = useCallback((work: () => Promise<unknown>, success?: string) => {
    setBusy(true);
    work()
      .then(() => {
        if (success !== undefined) said(success);
      })
      .catch((err: unknown) => {
        notifications.show({
          message: <Problem error={err} />,
          color: 'red',
          autoClose: false,
          ...frame(),
        });
      })
      .finally(() => setBusy(false));
  }, []);
  return { busy, run };
}
