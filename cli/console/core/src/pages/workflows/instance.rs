//! The page of one workflow instance: its timeline, and the forms that confirm changes to it.

use jiff::Timestamp;
use trilby_check_core::workflow::{History, Instance, Step, StepKind, steps};

use super::instances::duration;
use super::source::{path, unavailable};
use crate::app::{Name, segment};
use crate::content::{Cell, Content, Form, Part, Table, Tone};
use crate::format::{MAX_NAME, truncate};
use crate::workflow::label;
use crate::{Found, LoopbackAccess, Query, View, format};

/// Maximum number of steps on the page. A longer timeline shows its latest steps.
const MAX_STEPS: usize = 500;
/// Maximum length of the input or output of a step, in characters.
const MAX_STEP_DATA: usize = 2000;
/// Maximum length of the input or output of the instance, in characters.
const MAX_DATA: usize = 50_000;

/// An instance and the facts that the parts of its page share.
struct Timeline<'a> {
    instance: &'a Instance,
    steps: Vec<Step<'a>>,
    /// The path of the instance's page.
    path: String,
    /// The time at which the unfinished steps are cut off.
    end: Timestamp,
    is_writable: bool,
    has_parent: bool,
}

/// Builds the page. Returns `None` if the instance does not exist.
pub(crate) fn instance(view: View<'_>, name: Name<'_>, id: &str, query: &Query) -> Option<Content> {
    let title = format!("Workflow {id}");
    let Some(Ok(Found::Instance(found))) = view.found() else {
        return Some(Content::new(title, vec![unavailable(view, name)]));
    };
    let (instance, history) = found.as_ref()?;
    let empty = History::default();
    let timeline = Timeline::new(view, name, instance, history.as_ref().unwrap_or(&empty));
    let mut parts = vec![summary(view, name, instance)];
    parts.extend(timeline.buttons());
    parts.extend(data(instance));
    match history {
        Ok(_) => parts.extend(timeline.table()),
        Err(cause) => parts.push(Part::Note(
            Tone::Warning,
            format!("Failed to read the steps: {cause}."),
        )),
    }
    let mut content = Content::new(title, parts);
    if timeline.is_writable {
        content.form = timeline.form(name, query);
    }
    Some(content)
}

fn summary(view: View<'_>, name: Name<'_>, instance: &Instance) -> Part {
    let (status, tone) = label(instance.status);
    Part::Summary(vec![
        ("Status", Cell::of(status).tone(tone)),
        ("Workflow", Cell::of(truncate(&instance.name, MAX_NAME))),
        ("App", Cell::of(name.1).link(path(name))),
        ("Created", Cell::time(instance.created, view.now())),
        ("Duration", duration(view, instance)),
    ])
}

fn data(instance: &Instance) -> impl Iterator<Item = Part> {
    let has_failed = label(instance.status).1 == Tone::Critical;
    let result = if has_failed { "Error" } else { "Output" };
    let data = [("Input", &instance.input), (result, &instance.output)].into_iter();
    let data = data.filter(|(_, text)| !text.is_empty());
    data.map(|(name, text)| Part::Text(name, truncate(text, MAX_DATA).into_owned()))
}

impl<'a> Timeline<'a> {
    fn new(view: View<'_>, name: Name<'_>, instance: &'a Instance, history: &'a History) -> Self {
        let finished = instance.finished();
        let latest = history.events.iter().map(|event| event.time).max();
        Self {
            instance,
            steps: steps(&history.events),
            has_parent: history.has_parent,
            path: format!("{}/{}", path(name), segment(&instance.id)),
            end: finished
                .unwrap_or(view.now())
                .max(latest.unwrap_or_default()),
            is_writable: view.features().loopback == LoopbackAccess::Write,
        }
    }

    fn buttons(&self) -> Option<Part> {
        let buttons = [("Raise an event", "raise"), ("Terminate", "terminate")];
        let buttons = buttons
            .map(|(label, action)| Cell::of(label).link(format!("{}?action={action}", self.path)));
        let is_offered = self.is_writable && !self.instance.status.is_finished();
        is_offered.then(|| Part::Buttons(buttons.into()))
    }

    fn table(&self) -> Vec<Part> {
        let omitted = self.steps.len().saturating_sub(MAX_STEPS);
        let rows = self.steps[omitted..].iter().map(|step| self.row(step));
        let columns = &[
            "Step", "Kind", "Status", "Duration", "Timeline", "Input", "Result", "Action",
        ];
        let table = Table::new("Steps", columns, "The instance has no steps yet.", rows);
        let text = format!("The first {omitted} steps are not shown.");
        let note = (omitted > 0).then_some(Part::Note(Tone::Muted, text));
        note.into_iter().chain([Part::Table(table)]).collect()
    }

    fn row(&self, step: &Step<'_>) -> Vec<Cell> {
        let (status, tone, result) = match step.end {
            Some((_, Ok(output))) => ("Completed", Tone::Good, &**output),
            Some((_, Err(error))) => ("Failed", Tone::Critical, &**error),
            None if step.kind == StepKind::Event => ("Received", Tone::Good, ""),
            None if self.instance.status.is_finished() => ("Abandoned", Tone::Muted, ""),
            None => ("Running", Tone::Plain, ""),
        };
        let kind = match step.kind {
            StepKind::Activity => "Activity",
            StepKind::ChildWorkflow => "Child workflow",
            StepKind::Timer => "Timer",
            StepKind::Event => "Event",
        };
        let (offset, length) = self.span(step);
        let total = millis(self.start(), self.end).max(1.0);
        let when = format!("starts after {}", format::duration(offset));
        vec![
            Cell::of(truncate(
                if step.name.is_empty() {
                    kind
                } else {
                    step.name
                },
                MAX_NAME,
            )),
            Cell::of(kind),
            Cell::of(status).tone(tone),
            Cell::measured(
                (step.kind != StepKind::Event).then_some(length),
                format::duration,
            ),
            Cell::bar(when, offset / total, length / total).tone(tone),
            Cell::data(truncate(step.input, MAX_STEP_DATA)),
            Cell::data(truncate(result, MAX_STEP_DATA)),
            self.rerun_link(step),
        ]
    }

    fn start(&self) -> Timestamp {
        let first = self.steps.first().map(|step| step.began);
        self.instance.created.or(first).unwrap_or(self.end)
    }

    /// Returns the time until a step began and its duration, in milliseconds.
    fn span(&self, step: &Step<'_>) -> (f64, f64) {
        let end = match step.end {
            Some((time, _)) => time,
            None if step.kind == StepKind::Event => step.began,
            None => self.end,
        };
        (millis(self.start(), step.began), millis(step.began, end))
    }

    /// Returns a link to rerun the instance from `step`. daprd reruns only finished instances
    /// without a parent.
    fn rerun_link(&self, step: &Step<'_>) -> Cell {
        let is_possible = self.instance.status.is_finished() && !self.has_parent;
        match step.id {
            Some(id) if self.is_writable && is_possible => {
                Cell::of("Rerun from here").link(format!("{}?action=rerun&step={id}", self.path))
            }
            _ => Cell::default(),
        }
    }

    /// Returns the form that confirms the action in `query`.
    fn form(&self, (namespace, app): Name<'_>, query: &Query) -> Option<Form> {
        let instance = format!("instance {} of {namespace}/{app}", self.instance.id);
        let is_running = !self.instance.status.is_finished();
        let (question, button, inputs): (_, _, &[_]) = match query.get("action") {
            "terminate" if is_running => (
                format!("Terminate {instance} and its child workflows? This cannot be undone."),
                "Terminate the instance",
                &[],
            ),
            "rerun" if !is_running => {
                let id = query.get("step").parse().ok()?;
                let step = self.steps.iter().find(|step| step.id == Some(id))?;
                let step = truncate(step.name, MAX_NAME);
                let question = format!(
                    "Rerun {instance} from the step {step}? A new instance repeats this step and \
                     all later steps."
                );
                (question, "Rerun the instance", &[])
            }
            "raise" if is_running => (
                format!("Raise an event for {instance}."),
                "Raise the event",
                &[("name", "Event name"), ("data", "Data as JSON (optional)")],
            ),
            _ => return None,
        };
        Some(Form {
            question,
            inputs,
            button,
            path: self.path.clone(),
        })
    }
}

fn millis(from: Timestamp, to: Timestamp) -> f64 {
    to.duration_since(from).as_millis_f64().max(0.0)
}
