// What commands such as `list-units` and `list-machines` have in common. A command describes its rows and columns as a
// `Listing`. This file adds the options, and then filters, sorts and prints the rows.

import type { Command } from "commander";
import type { Client } from "../../api/client/client.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { isDerived } from "../../features/datasets/options/data.ts";
import { FlotillaError } from "../../util/error.ts";
import { usageError } from "../exit.ts";
import { openSession } from "../session.ts";
import { matchesUnit, namesProjectOf } from "../units/selection.ts";
import { withoutRepeatedRows } from "./project-rows.ts";
import { formatTable } from "./table.ts";
import { printJson, printLines, tell } from "./terminal.ts";

/** A table of the cluster that a command prints. */
export interface Listing<Row> {
  /** All columns, by name. `isFull` asks for whole ids and hashes. */
  readonly columns: Readonly<Record<string, (row: Row, isFull: boolean) => string>>;
  /** The columns shown by default. */
  readonly fields: string;
  /** It may return rows that the patterns of the command line do not select. */
  rows(client: Client, patterns: readonly string[]): Promise<Row[]>;
  /** The unit of a row. With it, the command accepts names of units. */
  unitOf?(row: Row): string;
  /** With it, the name of a Compose project selects all its units. */
  viewOf?(row: Row): UnitView;
  /** Whether the table shows a row; by default it shows all. The notes always cover all rows. */
  isShown?(row: Row): boolean;
  /** The key by which rows are sorted. */
  readonly order: (row: Row) => string;
  /** A row for scripts, with stable names. */
  toJson(row: Row): unknown;
  /** Notes for users, printed beside the table. */
  notes?(rows: readonly Row[]): readonly string[];
}

interface ListingOptions {
  readonly fields: string;
  readonly full?: boolean;
  readonly legend: boolean;
  readonly json?: boolean;
}

const shortHashLength = 7;
export const formatHash = (hash: string, isFull: boolean) => (isFull ? hash : hash.slice(0, shortHashLength));

/** Makes `command` print the listing, with the options that all listings have. */
export function addListing<Row>(command: Command, listing: Listing<Row>): void {
  if (listing.unitOf) {
    command.argument("[unit...]", "list only these units, projects or quoted glob patterns");
  }

  command
    .option("--fields <list>", `columns, of: ${Object.keys(listing.columns).join(",")}`, listing.fields)
    .option("-l, --full", "do not abbreviate IDs and hashes")
    .option("--no-legend", "do not print the column headers")
    .option("--json", "print a JSON array with stable keys; ignores --fields")
    .action(async (...given: unknown[]) => {
      const self = given.at(-1) as Command;
      const options = self.opts<ListingOptions>();
      const chosen = chooseColumns(listing.columns, options.fields);
      const { client } = await openSession(self);
      const meant = choose(listing, await listing.rows(client, self.args), self.args);

      meant.sort((a, b) => compare(sortKey(listing, a, self.args), sortKey(listing, b, self.args)));
      const rows = meant.filter((row) => listing.isShown?.(row) ?? true);
      expectRows(listing, rows, self.args);

      if (options.json) return printJson(rows.map(listing.toJson));

      const header = options.legend ? [chosen.map(({ name }) => name.toUpperCase())] : [];
      const cells = rows.map((row) => ({
        unit: listing.viewOf?.(row),
        rows: [chosen.map(({ text }) => text(row, options.full ?? false) || "-")],
      }));

      printLines(formatTable([...header, ...withoutRepeatedRows(cells, self.args)]));
      for (const note of listing.notes?.(meant) ?? []) tell(note);
    });
}

/** The own unit of a named project precedes its other units, whose names continue the project's. */
function sortKey<Row>({ viewOf, order }: Listing<Row>, row: Row, given: readonly string[]): string {
  const unit = viewOf?.(row);
  return given.find((name) => unit?.name === `${name}.service` && namesProjectOf(name, unit)) ?? order(row);
}

const matches = <Row>({ unitOf, viewOf }: Listing<Row>, row: Row, pattern: string): boolean =>
  (unitOf !== undefined && matchesUnit(pattern, unitOf(row))) ||
  (viewOf !== undefined && namesProjectOf(pattern, viewOf(row)));

function choose<Row>(listing: Listing<Row>, rows: Row[], patterns: readonly string[]): Row[] {
  const { unitOf } = listing;
  if (!unitOf) return rows;
  if (patterns.length === 0) return rows.filter((row) => !isDerived(unitOf(row)));

  return rows.filter((row) => patterns.some((pattern) => matches(listing, row, pattern)));
}

/** @throws FlotillaError `unit-not-found` when one of the patterns finds nothing */
function expectRows<Row>(listing: Listing<Row>, rows: Row[], patterns: readonly string[]): void {
  const isFound = (pattern: string) => rows.some((row) => matches(listing, row, pattern));
  const missing = patterns.filter((pattern) => !isFound(pattern));
  if (missing.length === 0) return;

  throw new FlotillaError("unit-not-found", `no listed unit matches ${missing.join(", ")}`);
}

/** @throws FlotillaError `usage` for an unknown column */
export function chooseColumns<Column>(columns: Readonly<Record<string, Column>>, fields: string) {
  return fields.split(",").map((name) => {
    const text = columns[name];
    if (text !== undefined) return { name, text };

    const valid = Object.keys(columns).join(",");
    throw usageError(`invalid key in output format: ${JSON.stringify(name)}`, `valid fields are ${valid}`);
  });
}

/** Compares code units, so that the order does not depend on the locale. */
const compare = (a: string, b: string) => (a < b ? -1 : a > b ? 1 : 0);
