package model

import (
	"strconv"
	"strings"
)

// MaxForeign is the maximum number of bytes of a text that another cluster, a witness or a guest has sent.
const MaxForeign = 500

// Legible makes such a text safe to store and to show: it shortens the text, and replaces everything that is not printable.
func Legible(text string) string {
	text = text[:min(len(text), MaxForeign)]
	return strings.Map(func(c rune) rune {
		if strconv.IsPrint(c) {
			return c
		}
		return '?'
	}, strings.ToValidUTF8(text, "?"))
}
