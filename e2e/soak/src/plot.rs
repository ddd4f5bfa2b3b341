//! Draws the samples as one SVG image, with a panel for each resource and a line for each container.

use std::time::Duration;

use anyhow::Result;
use plotters::{coord::Shift, prelude::*};

use crate::{
    probe::MEASURED,
    resources::Resource,
    samples::{Samples, short_name},
};

/// The width and the height of the image, in pixels.
const SIZE: (u32, u32) = (800, 880);
/// The rows and the columns of panels. The legend takes the last panel.
const GRID: (usize, usize) = (4, 2);
const FONT: &str = "sans-serif";
/// A color for each of [`MEASURED`], from the Okabe-Ito palette for color-blind readers.
const COLORS: [RGBColor; MEASURED.len()] = [
    RGBColor(0, 114, 178),
    RGBColor(230, 159, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(0, 0, 0),
    RGBColor(86, 180, 233),
    RGBColor(213, 94, 0),
];

type Panel<'a> = DrawingArea<SVGBackend<'a>, Shift>;

pub(crate) fn render(samples: &Samples) -> Result<String> {
    let mut svg = String::new();
    draw(&SVGBackend::with_string(&mut svg, SIZE).into(), samples)?;
    Ok(svg)
}

fn draw(image: &Panel<'_>, samples: &Samples) -> Result<()> {
    image.fill(&WHITE)?;
    let panels = image.split_evenly(GRID);
    for (panel, resource) in panels.iter().zip(Resource::ALL) {
        draw_resource(panel, samples, resource)?;
    }
    draw_legend(&panels[Resource::ALL.len()])?;
    Ok(image.present()?)
}

fn draw_resource(panel: &Panel<'_>, samples: &Samples, resource: Resource) -> Result<()> {
    let top = samples.peak(resource).max(1.0) * 1.1;
    let mut chart = ChartBuilder::on(panel)
        .caption(resource.title(), (FONT, 18))
        .margin(12)
        .x_label_area_size(34)
        .y_label_area_size(36)
        .build_cartesian_2d(0.0..minutes(samples.duration()), 0.0..top)?;
    chart
        .configure_mesh()
        .max_light_lines(0)
        .x_labels(7)
        .y_labels(6)
        .x_label_formatter(&f64::to_string)
        .y_label_formatter(&f64::to_string)
        .x_desc("Minutes")
        .label_style((FONT, 15))
        .draw()?;
    for (service, color) in MEASURED.into_iter().zip(COLORS) {
        for trend in samples.of_service(service, resource) {
            let points = trend.points().map(|(at, value)| (minutes(at), value));
            chart.draw_series(LineSeries::new(points, color))?;
        }
    }
    Ok(())
}

fn draw_legend(panel: &Panel<'_>) -> Result<()> {
    let entries = MEASURED.into_iter().zip(COLORS);
    for ((service, color), y) in entries.zip((30..).step_by(24)) {
        panel.draw(&Rectangle::new([(60, y + 4), (90, y + 8)], color.filled()))?;
        panel.draw(&Text::new(short_name(service), (100, y), (FONT, 17)))?;
    }
    Ok(())
}

fn minutes(time: Duration) -> f64 {
    time.as_secs_f64() / 60.0
}
