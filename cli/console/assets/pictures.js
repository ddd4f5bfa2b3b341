// Draws the charts and the call graph. The server puts the data of each picture in the attribute
// `data-picture`, and a live update changes only this attribute.

/** An element that draws itself again when its data, its width or the color scheme changes. */
class Picture extends HTMLElement {
  static observedAttributes = ["data-picture"];
  #scheme = matchMedia("(prefers-color-scheme: dark)");
  #width = 0;
  #redraw = () => { if (this.isConnected) this.draw(JSON.parse(this.dataset.picture)); };
  #resizes = new ResizeObserver(() => {
    if (this.#width === this.clientWidth) return;
    this.#width = this.clientWidth;
    this.#redraw();
  });

  connectedCallback() {
    this.#resizes.observe(this);
    this.#scheme.addEventListener("change", this.#redraw);
  }

  disconnectedCallback() {
    this.#resizes.disconnect();
    this.#scheme.removeEventListener("change", this.#redraw);
    this.#width = 0;
  }

  attributeChangedCallback(_, before, after) {
    if (before !== null && before !== after) this.#redraw();
  }
}

/** A line chart. A `null` value leaves a gap, and values that omit sidecars are drawn dashed. */
class Chart extends Picture {
  #plot;

  disconnectedCallback() {
    super.disconnectedCallback();
    this.#plot?.destroy();
    this.#plot = undefined;
  }

  draw({ unit, times, values, incomplete }) {
    const { color, borderColor: line, outlineColor: muted } = getComputedStyle(this);
    const axis = { stroke: muted, font: "11px system-ui", ticks: { show: false }, grid: { stroke: line, width: 1 } };
    // A value between two gaps has no line, so it needs a dot.
    const isAlone = (data, index) => data[index] !== null && data[index - 1] == null && data[index + 1] == null;
    const points = (data) => ({ show: false, size: 4, filter: () => [...data.keys()].filter((index) => isAlone(data, index)) });
    // The solid line covers the dashed line where the values are complete.
    const all = values.map((value, index) => value ?? incomplete[index]);
    const end = times.at(-1) ?? Date.now() / 1000;
    const start = Math.min(times[0] ?? end, end - 60);
    this.#plot?.destroy();
    this.#plot = new uPlot({
      width: this.clientWidth,
      height: this.clientHeight,
      padding: [8, 14, 0, 0],
      legend: { show: false },
      cursor: { show: false },
      scales: { x: { range: [start, end] }, y: { range: (_, __, max) => [0, max > 0 ? max * 1.1 : 1] } },
      axes: [
        { ...axis, grid: { show: false }, size: 22, gap: 2, space: 70, values: (_, ticks) => ticks.map(timeLabel(end - start)) },
        { ...axis, size: 52, space: 26, values: (_, ticks) => ticks.map((tick) => valueLabel(tick, unit)) },
      ],
      series: [
        {},
        { stroke: muted, width: 2, dash: [4, 4], points: points(all) },
        { stroke: color, width: 2, fill: `color-mix(in srgb, ${color} 12%, transparent)`, points: points(values) },
      ],
    }, [times, all, values], this);
  }
}

function valueLabel(value, unit) {
  if (unit === " ms" && value >= 1000) return valueLabel(value / 1000, " s");
  return value.toLocaleString("en", { notation: "compact" }) + unit;
}

/** Returns a function that formats the times of an axis that spans `seconds`. */
function timeLabel(seconds) {
  const clock = { hour: "2-digit", minute: "2-digit", hourCycle: "h23", second: seconds < 600 ? "2-digit" : undefined };
  const options = seconds > 3 * 86400 ? { month: "short", day: "numeric" } : clock;
  return (time) => new Date(time * 1000).toLocaleString(undefined, options);
}

const NODE = { width: 156, height: 46 };
const EDGE_LABEL = { width: 72, height: 44, labelpos: "c" };
const CORNER_RADIUS = { app: 6, topic: 23, actor: 14, reminders: 14, workflow: 14, component: 0 };
/** The smallest scale at which the text of the graph is readable. A wider graph scrolls. */
const MIN_SCALE = 0.8;

/** The call graph, laid out from callers on the left to their targets on the right. */
class Graph extends Picture {
  draw({ nodes, edges }) {
    // Replies by message form cycles. The greedy method breaks them so that the main caller comes first.
    const layout = new dagre.graphlib.Graph().setGraph({ rankdir: "LR", acyclicer: "greedy", nodesep: 18, edgesep: 8, ranksep: 84, marginx: 4, marginy: 4 });
    for (const [id, node] of Object.entries(nodes)) layout.setNode(id, { ...node, ...NODE });
    for (const edge of edges) layout.setEdge(edge.from, edge.to, { ...edge, ...EDGE_LABEL });
    dagre.layout(layout);
    const { width, height } = layout.graph();
    const scale = Math.max(MIN_SCALE, Math.min(1, (this.clientWidth - 34) / width));
    const placed = layout.edges().map((edge) => leavingSideways(layout.edge(edge), layout.node(edge.v)));
    const focused = this.contains(document.activeElement) && document.activeElement.getAttribute("href");
    this.replaceChildren(svg("svg", { viewBox: `0 0 ${width} ${height}`, width: width * scale, height: height * scale },
      ...placed.map(drawArrow), ...placed.map(drawLabel), ...layout.nodes().map((id) => drawNode(layout.node(id)))));
    if (focused) this.querySelector(`a[href="${CSS.escape(focused)}"]`)?.focus({ preventScroll: true });
  }
}

/** Makes an edge leave its node and reach its label sideways, so that it passes behind no neighbor. */
function leavingSideways(edge, node) {
  const [next, ...rest] = edge.points.slice(1);
  const direction = Math.sign(next.x - node.x);
  const start = { x: node.x + direction * NODE.width / 2, y: node.y };
  const beforeLabel = { x: next.x - direction * (EDGE_LABEL.width / 2 + 16), y: next.y };
  return { ...edge, points: [start, beforeLabel, next, ...rest] };
}

function drawArrow({ points, tone }) {
  const [before, last] = points.slice(-2);
  const curves = points.slice(1, -1).map((point, index) => {
    const next = points[index + 2];
    return `Q${point.x},${point.y} ${(point.x + next.x) / 2},${(point.y + next.y) / 2}`;
  });
  const angle = Math.atan2(last.y - before.y, last.x - before.x) * 180 / Math.PI;
  return svg("g", { class: `edge ${tone}` },
    svg("path", { d: `M${points[0].x},${points[0].y} ${curves.join(" ")} L${last.x},${last.y}` }),
    svg("polygon", { points: "0,0 -9,-4 -9,4", transform: `translate(${last.x} ${last.y}) rotate(${angle})` }));
}

function drawLabel({ x, y, labels, tone }) {
  const height = 13 * labels.length + 4;
  return svg("g", { class: `label ${tone}`, transform: `translate(${x} ${y - height / 2})` },
    svg("rect", { x: -32, width: 64, height, rx: 4 }),
    ...labels.map((label, line) => svg("text", { y: 13 * line + 12 }, label)));
}

function drawNode({ x, y, name, caption, kind, tone, link }) {
  const fit = (text, length) => (text.length > length ? `${text.slice(0, length - 1)}…` : text);
  const root = document.querySelector(".brand img").getAttribute("src").split("assets/")[0];
  const attributes = { class: `node ${tone}`, transform: `translate(${x} ${y})` };
  return svg(link ? "a" : "g", link ? { ...attributes, href: root + link } : attributes,
    svg("title", {}, `${name}, ${caption}`),
    svg("rect", { x: -NODE.width / 2, y: -NODE.height / 2, ...NODE, rx: CORNER_RADIUS[kind] }),
    svg("text", { y: -3, class: "name" }, fit(name, 19)),
    svg("text", { y: 13 }, fit(caption, 25)));
}

/** Creates an SVG element. Strings among `children` become text nodes, never markup. */
function svg(name, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

customElements.define("trilby-chart", Chart);
customElements.define("trilby-graph", Graph);
