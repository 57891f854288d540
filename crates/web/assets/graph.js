// Draws the steps of a run or a workflow as a graph, from left to right.

import { fill, h, keyed, region, s } from "./dom.js";
import { span } from "./format.js";
import { duration, itemProgress, stateClass, statePill, stepAddress } from "./steps.js";

/** @import { Definition, Step } from "./steps.js" */

/**
 * @typedef {object} Cell A position in the graph. It holds a step, or the edges of a step that pass through.
 * @property {string} name The step.
 * @property {number} column
 * @property {number} row
 * @property {Cell[]} sources The cells in the previous column that have an edge to this one.
 * @property {Definition} [definition] Absent if edges only pass through.
 */

// In pixels.
const NODE_WIDTH_MIN = 176;
const NODE_PADDING = 24;
const NODE_HEIGHT = 50;
const COLUMN_GAP = 44;
const ROW_HEIGHT = NODE_HEIGHT + 12;
const GRAPH_PADDING = 8;

// A graph shrinks by itself only as far as its names stay readable.
const ZOOM_READABLE = 0.75;
const ZOOM_MIN = 0.1;
const ZOOM_MAX = 2;
const ZOOM_STEP = 1.25;

/**
 * Puts each step in the column after its last predecessor. An edge that spans columns gets a cell in each, so
 * that it never runs behind a step.
 * @param {Definition[]} definitions In topological order.
 * @returns {Cell[]}
 */
function arrange(definitions) {
  /** @type {Cell[][]} */
  const columns = [];
  /** @type {Map<string, Cell[]>} The cell of each step, followed by those of its edges. */
  const lanes = new Map();
  /** @param {Cell} cell */
  const add = (cell) => {
    (columns[cell.column] ??= []).push(cell);
    return cell;
  };
  for (const definition of definitions) {
    const incoming = (definition.after ?? []).map((name) => lanes.get(name)).filter((it) => it !== undefined);
    const column = Math.max(0, ...incoming.map(([first]) => first.column + 1));
    const sources = incoming.map((lane) => {
      const { name, column: start } = lane[0];
      while (start + lane.length < column) lane.push(add({ name, column: start + lane.length, row: 0, sources: lane.slice(-1) }));
      return lane[column - start - 1];
    });
    lanes.set(definition.name, [add({ name: definition.name, column, row: 0, sources, definition })]);
  }
  /** @param {Cell} cell */
  const wantedRow = ({ sources }) => sources.reduce((sum, it) => sum + it.row, 0) / (sources.length || 1);
  for (const cells of columns) {
    // Sorting by the mean row of the sources avoids most crossings.
    cells.sort((a, b) => wantedRow(a) - wantedRow(b) || Number(!a.definition) - Number(!b.definition));
    let free = 0;
    for (const cell of cells) {
      cell.row = Math.max(free, Math.floor(wantedRow(cell)));
      free = cell.row + 1;
    }
  }
  return columns.flat();
}

/**
 * Returns the edges into a cell. Those of a step that does not wait for success are dashed.
 * @param {Cell} cell
 * @param {number} width The width of a step.
 */
function edgesInto({ column, row, sources, definition }, width) {
  const [x, y] = [column * (width + COLUMN_GAP), row * ROW_HEIGHT + NODE_HEIGHT / 2];
  const start = x - COLUMN_GAP;
  const middle = (start + x) / 2;
  const kind = definition?.when && definition.when !== "success" ? "path.conditional" : "path";
  const curves = sources.map((source) => {
    const from = source.row * ROW_HEIGHT + NODE_HEIGHT / 2;
    return s(kind, { d: `M${start} ${from}C${middle} ${from} ${middle} ${y} ${x} ${y}${definition ? "" : `h${width}`}` });
  });
  return [curves, definition && sources.length > 0 && s("path", { d: `M${x - 6} ${y - 4}l6 4l-6 4` })];
}

/** @typedef {Step | {definition: Definition & {action: string, forEach?: string}}} GraphNode A step of a run, or of a workflow. */

/** @param {Step} step */
function stepOfRun(step) {
  const { name, after = [] } = step.definition;
  const ms = duration(step);
  const detail = step.adopted ? "earlier run" : itemProgress(step) || (ms !== undefined && span(ms));
  const title = [name, itemProgress(step), after.length > 0 && `after ${after.join(", ")}`].filter(Boolean).join("\n");
  return h(`li.node.${stateClass(step)}`,
    h("a", { href: stepAddress(step), title, "data-name": "open" }, h("b", name), h("span", statePill(step), " ", h("span.faint", detail))));
}

/** @param {Definition & {action: string, forEach?: string}} definition */
function stepOfWorkflow({ name, kind, action, after = [], when = "", forEach, mayFail }) {
  const what = { action: `runs ${action}`, approval: "approval", wait: "waits for an action" }[kind];
  const detail = [{ failure: "on failure", always: "always" }[when], forEach && "for each item", what, mayFail && "may fail"].filter(Boolean).join(", ") || "command";
  const title = [name, detail, after.length > 0 && `after ${after.join(", ")}`].filter(Boolean).join("\n");
  const href = (kind === "action" || kind === "command") && `/actions/${encodeURIComponent(action)}`;
  return h("li.node.is-waiting", h("a", { href, title, "data-name": "open" }, h("b", name), h("span.why", detail)));
}

/**
 * @param {GraphNode} step
 * @param {Cell} cell
 * @param {number} width
 */
function node(step, { column, row }, width) {
  const element = "state" in step ? stepOfRun(step) : stepOfWorkflow(step.definition);
  Object.assign(element.style, { left: `${column * (width + COLUMN_GAP)}px`, top: `${row * ROW_HEIGHT}px`, width: `${width}px`, height: `${NODE_HEIGHT}px` });
  return element;
}

/**
 * Returns a width for all steps that fits the longest name.
 * @param {GraphNode[]} steps
 */
function nodeWidth(steps) {
  const context = document.createElement("canvas").getContext("2d");
  if (!context) return NODE_WIDTH_MIN;
  const { fontSize, fontFamily } = getComputedStyle(document.body);
  context.font = `bold ${fontSize} ${fontFamily}`;
  return Math.max(NODE_WIDTH_MIN, ...steps.map((it) => Math.ceil(context.measureText(it.definition.name).width) + NODE_PADDING));
}

/**
 * Creates the view for one run, or for one version of a workflow.
 * @returns {{element: HTMLElement, draw: (steps: GraphNode[]) => void}}
 */
export function graphView() {
  const edges = s("svg", { "aria-hidden": "true" });
  const nodes = h("ul");
  /** @type {Map<string, Cell> | undefined} */
  let places;
  let width = NODE_WIDTH_MIN;
  const drawing = h("div", edges, nodes);
  const area = region("div.graph", "Graph of the steps", drawing);
  const fitting = () => Math.min(1, (area.clientWidth - GRAPH_PADDING) / Number(edges.getAttribute("width")));
  let wantedZoom = () => Math.max(ZOOM_READABLE, fitting());
  const applyZoom = () => { drawing.style.zoom = Math.min(ZOOM_MAX, Math.max(ZOOM_MIN, wantedZoom())); };
  addEventListener("resize", applyZoom);
  /** @type {(label: string, factor?: number) => HTMLElement} */
  const zoomButton = (label, factor) => h("button.small", { type: "button", onclick: () => {
    const zoom = Number(drawing.style.zoom);
    wantedZoom = factor ? () => zoom * factor : fitting;
    applyZoom();
  } }, label);
  /** @param {GraphNode[]} steps */
  function layOut(steps) {
    const cells = arrange(steps.map((it) => it.definition));
    width = nodeWidth(steps);
    edges.setAttribute("width", cells.reduce((most, it) => Math.max(most, it.column), 0) * (width + COLUMN_GAP) + width);
    edges.setAttribute("height", cells.reduce((most, it) => Math.max(most, it.row), 0) * ROW_HEIGHT + NODE_HEIGHT);
    fill(edges, cells.map((it) => edgesInto(it, width)));
    // The view may still be hidden, and then has no width.
    queueMicrotask(applyZoom);
    return new Map(cells.filter((it) => it.definition).map((it) => [it.name, it]));
  }
  return {
    element: h("div", h("div.buttons.zoom", zoomButton("Zoom out", 1 / ZOOM_STEP), zoomButton("Zoom in", ZOOM_STEP), zoomButton("Fit")), area),
    draw(steps) {
      const cells = places ??= layOut(steps);
      keyed(nodes, steps, (/** @type {GraphNode} */ it) => it.definition.name, (/** @type {GraphNode} */ it) => node(it, /** @type {Cell} */ (cells.get(it.definition.name)), width));
    },
  };
}
