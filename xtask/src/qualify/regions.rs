//! Replaces the generated regions of a Markdown page.
//!
//! A region starts with the line `<!-- generated: NAME -->` and ends with the line [`END`].

use anyhow::{Context, Result};

const START: &str = "\n<!-- generated: ";
const END: &str = "<!-- end of generated text -->";

/// Returns `page` with new content in each region. `render` receives the name of the region.
pub(super) fn fill(page: &str, render: impl Fn(&str) -> Result<String>) -> Result<String> {
    let mut parts = page.split(START);
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once(" -->").context("a marker has no end")?;
        let (_, after) = rest
            .split_once(END)
            .with_context(|| format!("the region {name} has no line {END}"))?;
        let content = render(name)?;
        filled.extend([
            START,
            name,
            " -->\n\n",
            content.trim_end(),
            "\n\n",
            END,
            after,
        ]);
    }
    Ok(filled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_only_the_regions() {
        let page =
            |first, second| format!("a{START}x -->{first}{END}\nb{START}y -->{second}{END}\n");
        let filled = fill(&page("\n", "\nold\n"), |name| Ok(name.to_uppercase()));
        assert_eq!(filled.unwrap(), page("\n\nX\n\n", "\n\nY\n\n"));
    }

    #[test]
    fn region_without_an_end_does_not_swallow_the_next_one() {
        let page = format!("{START}x -->\ntext{START}y -->\n{END}");
        assert!(fill(&page, |_| Ok(String::new())).is_err());
    }
}
