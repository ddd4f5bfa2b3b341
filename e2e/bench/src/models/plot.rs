//! Draws the memory of each model against the number of pods, as an SVG image.

use anyhow::Result;
use plotters::{coord::Shift, prelude::*};

use super::{
    measure::{MAX_PODS, Measured},
    model::Model,
};

/// The width and the height of the image, in pixels.
const SIZE: (u32, u32) = (720, 380);
const FONT: (&str, u32) = ("sans-serif", 17);

pub(super) fn render(results: &[Measured]) -> Result<String> {
    let mut svg = String::new();
    draw(&SVGBackend::with_string(&mut svg, SIZE).into(), results)?;
    Ok(svg)
}

/// Returns a color from the Okabe-Ito palette, or `None` if the model has no line. On one node, the
/// other shared models would hide the line of the Deployment.
const fn color(model: Model) -> Option<RGBColor> {
    match model {
        Model::Sidecars => Some(RGBColor(213, 94, 0)),
        Model::WithoutRelay => Some(RGBColor(0, 158, 115)),
        Model::Deployment => Some(RGBColor(0, 114, 178)),
        Model::WithoutDapr | Model::PlainDaprd | Model::DaemonSet => None,
    }
}

fn draw(image: &DrawingArea<SVGBackend<'_>, Shift>, results: &[Measured]) -> Result<()> {
    image.fill(&WHITE)?;
    let values = results.iter().flat_map(|measured| measured.memory.values());
    let top = values.copied().fold(1.0, f64::max) * 1.05;
    let mut chart = ChartBuilder::on(image)
        .margin(16)
        .x_label_area_size(44)
        .y_label_area_size(60)
        .build_cartesian_2d(1..u32::from(MAX_PODS), 0.0..top)?;
    chart
        .configure_mesh()
        .light_line_style(TRANSPARENT)
        .y_label_formatter(&f64::to_string)
        .x_desc("Pods of the app")
        .y_desc("Memory for Dapr (PSS), MiB")
        .label_style(FONT)
        .draw()?;
    for measured in results {
        let Some(style) = color(measured.model).map(|color| color.stroke_width(3)) else {
            continue;
        };
        let points = measured.memory.iter();
        let points = points.map(|(pods, size)| (u32::from(*pods), *size));
        chart
            .draw_series(LineSeries::new(points, style))?
            .label(measured.model.name())
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 20, y)], style));
    }
    chart
        .configure_series_labels()
        .position(SeriesLabelPosition::UpperLeft)
        .background_style(WHITE)
        .label_font(FONT)
        .draw()?;
    Ok(image.present()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plot_names_each_model_that_has_a_line() {
        let measured = Model::ALL.map(|model| Measured {
            model,
            start: 1.0,
            memory: [(1, 71.0), (MAX_PODS, 585.0)].into(),
            relay_memory: 1.0,
            calls: Vec::new(),
        });
        let svg = render(&measured).unwrap();
        assert!(svg.contains("Sidecars") && !svg.contains("DaemonSet"));
    }
}
