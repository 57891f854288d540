// An editor for jobs files: a text area above a copy of its text, which has the colors and the marks of errors.
//
// The replica finds the tokens, with the library that parses these files. Until they arrive, a line keeps its last colors.

import { h } from "./dom.js";
import { sited } from "./site.js";

/**
 * @typedef {[start: number, end: number, kind: string]} Token
 * @typedef {{line: number, column: number, words: string}} Mark Both numbers start at 1.
 */

const COLOR_AFTER_MS = 40;
// The list below the editor has the whole message.
const NOTE_CHARS_MAX = 120;
// The replica's limit. A longer text has no colors.
const COLORED_BYTES_MAX = 128 * 1024;

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/**
 * Converts tokens with offsets in bytes to tokens within each line.
 * @type {(bytes: Uint8Array, tokens: Token[]) => Token[][]}
 */
function byLine(bytes, tokens) {
  /** @type {Token[][]} */
  const lines = [[]];
  let [offset, column] = [0, 0];
  /** @type {(end: number, kind?: string) => void} */
  function advance(end, kind) {
    decoder.decode(bytes.subarray(offset, end)).split("\n").forEach((part, place) => {
      if (place > 0) column = 0;
      if (place > 0) lines.push([]);
      if (kind && part) lines[lines.length - 1].push([column, column + part.length, kind]);
      column += part.length;
    });
    offset = Math.max(offset, end);
  }
  for (const [start, end, kind] of tokens) {
    advance(start);
    advance(end, kind);
  }
  advance(bytes.length);
  return lines;
}

/** @type {(text: string, tokens: Token[], marks: Mark[]) => HTMLElement} */
function drawLine(text, tokens, marks) {
  const wrongFrom = marks.length ? Math.min(text.length - 1, ...marks.map((it) => it.column - 1)) : Infinity;
  const edges = [...new Set([0, text.length, wrongFrom, ...tokens.flatMap(([start, end]) => [start, end])])].filter((it) => it >= 0 && it <= text.length).sort((a, b) => a - b);
  const parts = edges.slice(0, -1).map((from, place) => {
    const kind = tokens.find(([start, end]) => start <= from && from < end)?.[2];
    return h(["span", kind && `is-${kind}`, from >= wrongFrom && "wrong"].filter(Boolean).join("."), text.slice(from, edges[place + 1]));
  });
  return h(marks.length ? "div.has-error" : "div", parts, marks.length > 0 && h("em", marks.map((it) => it.words.split("; ")[0].slice(0, NOTE_CHARS_MAX)).join("; ")));
}

/**
 * @param {string} text
 * @param {string} label
 */
export function textEditor(text, label) {
  const copy = h("div.copy", { "aria-hidden": "true" });
  /** @type {HTMLTextAreaElement} */
  const area = h("textarea", { "aria-label": label, "aria-describedby": "problems", spellcheck: "false", autocomplete: "off", autocapitalize: "off", wrap: "off", value: text });
  /** @type {{text: string, tokens: Token[], key: string, element: HTMLElement}[]} */
  let shown = [];
  /** @type {Mark[]} */
  let marks = [];
  let typing = 0;

  /**
   * Redraws the lines that have changed.
   * @param {Token[][]} [colors]
   */
  function draw(colors) {
    const lines = area.value.split("\n");
    const firstChanged = lines.findIndex((line, place) => shown[place]?.text !== line);
    shown = lines.map((line, place) => {
      const old = shown[firstChanged < 0 || place <= firstChanged ? place : place + shown.length - lines.length];
      const [tokens, own] = [colors?.[place] ?? old?.tokens ?? [], marks.filter((it) => it.line === place + 1)];
      const key = JSON.stringify([line, tokens, own]);
      return { text: line, tokens, key, element: old?.key === key ? old.element : drawLine(line, tokens, own) };
    });
    // A paste can make two lines the heirs of one.
    const elements = new Set();
    for (const it of shown) elements.add(it.element = elements.has(it.element) ? /** @type {HTMLElement} */ (it.element.cloneNode(true)) : it.element);
    for (const it of [...copy.children]) if (!elements.has(it)) it.remove();
    let next = copy.firstChild;
    for (const it of elements) {
      if (it === next) next = next.nextSibling;
      else copy.insertBefore(it, next);
    }
    area.scrollTo(0, 0);
  }

  async function color() {
    const { value } = area;
    const body = encoder.encode(value);
    if (body.length > COLORED_BYTES_MAX) return draw(value.split("\n").map(() => []));
    const tokens = await fetch(sited("/highlight"), { method: "POST", body }).then((it) => it.json()).catch(() => undefined);
    if (tokens && area.value === value) draw(byLine(body, tokens));
  }

  area.addEventListener("input", () => {
    mark([]);
    clearTimeout(typing);
    typing = setTimeout(color, COLOR_AFTER_MS);
  });

  /** @param {Mark[]} all */
  function mark(all) {
    marks = all;
    area.ariaInvalid = String(all.length > 0);
    draw();
  }

  /**
   * Selects the text of a mark.
   * @param {Mark} at
   */
  function goTo({ line, column }) {
    const start = shown.slice(0, line - 1).reduce((sum, it) => sum + it.text.length + 1, 0);
    area.focus({ preventScroll: true });
    area.setSelectionRange(start + column - 1, start + (shown[line - 1]?.text.length ?? 0));
    shown[line - 1]?.element.scrollIntoView({ block: "nearest" });
  }
  draw();
  color();
  return { area, element: h("div.editor", h("div", copy, area)), mark, goTo };
}
