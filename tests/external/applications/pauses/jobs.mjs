// Jobs that keep their connections between calls, and return their process id.

import { serve } from "@stint/client/job";
import axios from "axios";
import pg from "pg";

let pool;

const calls = {
  with_fetch: async (url) => (await fetch(url, { method: "POST", body: "x" })).text(),
  with_axios: (url) => axios.post(url, "x"),
  with_pg: (_url, connectionString) => {
    // The pool reports each idle connection that the server has closed.
    pool ??= new pg.Pool({ connectionString }).on("error", () => {});
    return pool.query("select 1");
  },
};

await serve(async (run) => {
  await calls[run.action](process.env.STINT_PARAM_URL, process.env.STINT_PARAM_DATABASE);
  return process.pid;
});
