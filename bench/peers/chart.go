package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// The chart's layout, in pixels.
const (
	chartWidth = 760
	plotLeft   = 290
	plotRight  = chartWidth - 40
	plotTop    = 66
	rowHeight  = 17
)

// The chart has no background. These colours have enough contrast on white and on near black.
const (
	inkColour  = "#757d87"
	winColour  = "#3b82d6"
	lossColour = "#d9662b"
)

// A bar is a row of the chart. One without a ratio is a heading.
type bar struct {
	label string
	ratio float64
	bold  bool
}

// bars returns a group for each part and peer that has ratios.
func (r *report) bars() (bars []bar) {
	for _, s := range sections {
		lines := r.part(s.part)
		for _, peer := range s.peers {
			mean, n := geometricMean(lines, peer, (*line).ratio)
			if n == 0 || s.part == latencyPart { // which only shows how often Flink commits
				continue
			}
			bars = append(bars, bar{}, bar{label: s.title + ": " + titles[peer], bold: true})
			for _, l := range lines {
				if ratio := l.ratio(peer); ratio > 0 {
					bars = append(bars, bar{label: l.label(), ratio: ratio})
				}
			}
			if s.part == nexmarkPart || s.part == tpchPart {
				bars = append(bars, bar{"geometric mean", mean, true})
			}
		}
	}
	return bars[min(1, len(bars)):]
}

// chart draws the ratios as SVG. The scale is logarithmic, so a bar to the left of 1 is a loss as
// large as the win of an equal bar to the right.
func (r *report) chart() string {
	bars := r.bars()
	low, high := -1.0, 1.0 // powers of two
	for _, b := range bars {
		if b.ratio > 0 {
			low, high = min(low, math.Floor(math.Log2(b.ratio))), max(high, math.Ceil(math.Log2(b.ratio)))
		}
	}
	x := func(power float64) float64 { return plotLeft + (power-low)/(high-low)*(plotRight-plotLeft) }
	bottom := plotTop + rowHeight*len(bars)

	var svg strings.Builder
	text := func(x float64, y int, anchor string, bold bool, s string) {
		weight := "normal"
		if bold {
			weight = "bold"
		}
		fmt.Fprintf(&svg, `<text x="%.0f" y="%d" text-anchor="%s" font-weight="%s">%s</text>`+"\n", x, y, anchor, weight, html.EscapeString(s))
	}
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" role="img" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" font-family="sans-serif" font-size="12" fill="%s">`+"\n",
		chartWidth, bottom+24, inkColour)
	svg.WriteString("<title>Millrace beside its peers</title>\n")
	text(4, 16, "start", true, "The peer's processor time per event, or its wall time or bytes, as a multiple of Millrace's")
	text(4, 33, "start", false, "Right of 1, Millrace needs less. "+r.Machine+".")
	for power := low; power <= high; power++ {
		opacity := 0.25
		if power == 0 {
			opacity = 1
		}
		fmt.Fprintf(&svg, `<path d="M%.0f %dV%d" stroke="%s" opacity="%g"/>`+"\n", x(power), plotTop-2, bottom+2, inkColour, opacity)
		for _, y := range []int{plotTop - 8, bottom + 16} {
			text(x(power), y, "middle", false, fmt.Sprint(math.Exp2(power)))
		}
	}
	for i, b := range bars {
		top := plotTop + rowHeight*i
		if b.ratio == 0 {
			text(4, top+12, "start", true, b.label)
			continue
		}
		one := x(0)
		end := x(math.Log2(b.ratio))
		colour := winColour
		if b.ratio < 1 {
			colour = lossColour
		}
		text(16, top+12, "start", b.bold, b.label)
		fmt.Fprintf(&svg, `<rect x="%.1f" y="%d" width="%.1f" height="12" fill="%s"/>`+"\n", min(one, end), top+2, math.Abs(end-one), colour)
		text(max(one, end)+5, top+12, "start", b.bold, ratioText(b.ratio))
	}
	return svg.String() + "</svg>\n"
}
