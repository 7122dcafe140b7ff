package main

import (
	"bytes"
	"cmp"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"slices"
)

const (
	maxColors = 256
	// maxSize limits the picture in bytes, because each version of it stays in the repository.
	maxSize = 100_000
)

// shrink reduces a PNG to its most frequent colors. The other colors occur only at the edges of letters and shapes.
func shrink(screenshot []byte) ([]byte, error) {
	full, err := png.Decode(bytes.NewReader(screenshot))
	if err != nil {
		return nil, err
	}
	bounds, counts := full.Bounds(), make(map[color.RGBA]int)
	for y := bounds.Min.Y; y < bounds.Max.Y; y++ {
		for x := bounds.Min.X; x < bounds.Max.X; x++ {
			counts[color.RGBAModel.Convert(full.At(x, y)).(color.RGBA)]++
		}
	}
	byFrequency := func(a, b color.RGBA) int { return cmp.Compare(counts[b], counts[a]) }
	colors := slices.SortedFunc(maps.Keys(counts), byFrequency)
	small := image.NewPaletted(bounds, nil)
	for _, c := range colors[:min(len(colors), maxColors)] {
		small.Palette = append(small.Palette, c)
	}
	draw.Draw(small, bounds, full, bounds.Min, draw.Src)
	var out bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small); err != nil {
		return nil, err
	}
	if out.Len() > maxSize {
		return nil, fmt.Errorf("the picture has %d bytes, want at most %d", out.Len(), maxSize)
	}
	return out.Bytes(), nil
}
