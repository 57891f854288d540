// Draws the steps of a run as a graph, from left to right.

import { fill, h, keyed, s } from "./dom.js";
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
const NODE_WIDTH = 176;
const NODE_HEIGHT = 50;
const COLUMN_WIDTH = NODE_WIDTH + 44;
const ROW_HEIGHT = NODE_HEIGHT + 12;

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
 */
function edgesInto({ column, row, sources, definition }) {
  const [x, y] = [column * COLUMN_WIDTH, row * ROW_HEIGHT + NODE_HEIGHT / 2];
  const start = x - COLUMN_WIDTH + NODE_WIDTH;
  const middle = (start + x) / 2;
  const kind = definition?.when && definition.when !== "success" ? "path.conditional" : "path";
  const curves = sources.map((source) => {
    const from = source.row * ROW_HEIGHT + NODE_HEIGHT / 2;
    return s(kind, { d: `M${start} ${from}C${middle} ${from} ${middle} ${y} ${x} ${y}${definition ? "" : `h${NODE_WIDTH}`}` });
  });
  return [curves, definition && sources.length > 0 && s("path", { d: `M${x - 6} ${y - 4}l6 4l-6 4` })];
}

/**
 * @param {Step} step
 * @param {Cell} cell
 */
function node(step, { column, row }) {
  const { name, after = [] } = step.definition;
  const ms = duration(step);
  const detail = step.adopted ? "earlier run" : itemProgress(step) || (ms !== undefined && span(ms));
  const title = [name, itemProgress(step), after.length > 0 && `after ${after.join(", ")}`].filter(Boolean).join("\n");
  const element = h(`li.node.${stateClass(step)}`,
    h("a", { href: stepAddress(step), title, "data-name": "open" }, h("b", name), h("span", statePill(step), " ", h("span.faint", detail))));
  Object.assign(element.style, { left: `${column * COLUMN_WIDTH}px`, top: `${row * ROW_HEIGHT}px`, width: `${NODE_WIDTH}px`, height: `${NODE_HEIGHT}px` });
  return element;
}

/**
 * Creates the view for one run.
 * @returns {{element: HTMLElement, draw: (steps: Step[]) => void}}
 */
export function graphView() {
  const edges = s("svg", { "aria-hidden": "true" });
  const nodes = h("ul");
  /** @type {Map<string, Cell> | undefined} */
  let places;
  /** @param {Step[]} steps */
  function layOut(steps) {
    const cells = arrange(steps.map((it) => it.definition));
    edges.setAttribute("width", cells.reduce((most, it) => Math.max(most, it.column), 0) * COLUMN_WIDTH + NODE_WIDTH);
    edges.setAttribute("height", cells.reduce((most, it) => Math.max(most, it.row), 0) * ROW_HEIGHT + NODE_HEIGHT);
    fill(edges, cells.map(edgesInto));
    return new Map(cells.filter((it) => it.definition).map((it) => [it.name, it]));
  }
  return {
    element: h("div.graph", { tabindex: "0", role: "region", "aria-label": "Graph of the steps" }, h("div", edges, nodes)),
    draw(steps) {
      // The graph of a run never changes.
      const cells = places ??= layOut(steps);
      keyed(nodes, steps, (/** @type {Step} */ it) => it.definition.name, (/** @type {Step} */ it) => node(it, /** @type {Cell} */ (cells.get(it.definition.name))));
    },
  };
}
