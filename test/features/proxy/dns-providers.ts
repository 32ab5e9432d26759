// Mocks of the DNS providers' APIs, as far as the scripts in docs/examples/dns use them. They follow the API references of
// Cloudflare and Route 53 and Hetzner's own Python client, and throw on a request that the provider would refuse.

import * as assert from "uvu/assert";

export const ZONE = "example.org";
export const ZONE_ID = "ZONE1";

/** All providers store this. `name` is complete, and has no final dot. */
export interface DnsRecord {
  readonly id: string;
  readonly name: string;
  readonly type: string;
  readonly content: string;
  readonly ttl: number;
  readonly proxied?: boolean;
}

export interface Zone {
  records: DnsRecord[];
  /** Changes are refused, or fail after they were accepted. */
  isLocked: boolean;
}

export interface Provider {
  answer(method: string, url: URL, body: string): string;
  refusal(message: string): string;
}

let lastId = 0;
export const newId = (): string => String(++lastId);

const isIn = (name: string, type: string) => (record: DnsRecord) =>
  record.name === name && record.type === type;

function replaceSet(zone: Zone, name: string, type: string, ttl: number, values: readonly string[]): void {
  const others = zone.records.filter((record) => !isIn(name, type)(record));
  zone.records = [...others, ...values.map((content) => ({ id: newId(), name, type, content, ttl }))];
}

export function cloudflare(zone: Zone): Provider {
  const base = `/client/v4/zones/${ZONE_ID}/dns_records`;

  const applyBatch = ({ deletes = [], patches = [], posts = [] }): void => {
    assert.not.ok(zone.isLocked, "the zone is locked");

    const records = zone.records
      .filter(({ id }) => !deletes.some((one) => one.id === id))
      .map((record) => ({ ...record, ...patches.find(({ id }) => id === record.id) }))
      .concat(posts.map((record) => ({ id: newId(), ...record })));

    const keys = records.map(({ name, content }) => `${name} ${content}`);
    assert.is(new Set(keys).size, keys.length, "an identical record already exists");
    assert.ok(
      records.every(({ ttl }) => ttl === 1 || ttl >= 60),
      "TTL must be between 60 and 86400 seconds, or 1",
    );

    zone.records = records;
  };

  return {
    refusal: (message) => JSON.stringify({ success: false, errors: [{ message }], result: null }),
    answer: (method, { pathname, searchParams }, body) => {
      if (method === "GET" && pathname === base) {
        const name = searchParams.get("name.exact");
        const result = zone.records.filter((record) => name === null || record.name === name);
        return JSON.stringify({ success: true, errors: [], result });
      }

      assert.is(`${method} ${pathname}`, `POST ${base}/batch`);
      applyBatch(JSON.parse(body));
      return JSON.stringify({ success: true, errors: [], result: {} });
    },
  };
}

export function hetzner(zone: Zone): Provider {
  const base = `/v1/zones/${ZONE}/rrsets`;
  const actions = new Map<string, () => void>();
  const complete = (name: string): string => (name === "@" ? ZONE : `${name}.${ZONE}`);

  /** An action takes effect only when the client waits for it. */
  const startChange = (name: string, type: string, ttl: number, values: readonly string[]): object => {
    assert.ok(ttl >= 60, "TTL must be at least 60");

    const id = newId();
    actions.set(`/v1/actions/${id}`, () => replaceSet(zone, complete(name), type, ttl, values));
    return { action: { id: Number(id), status: "running", error: null } };
  };

  const answer = (method: string, { pathname, searchParams }: URL, text: string): object => {
    const body = JSON.parse(text || "{}");
    const values = body.records?.map(({ value }) => value);
    assert.is.not(values?.length, 0, "records must not be empty");

    const action = actions.get(pathname);
    if (action && zone.isLocked) {
      return { action: { status: "error", error: { code: "action_failed", message: "the zone is locked" } } };
    }

    if (action) {
      action();
      return { action: { status: "success", error: null } };
    }

    if (pathname === base && method === "GET") {
      const set = zone.records.filter(isIn(complete(searchParams.get("name")), searchParams.get("type")));
      const records = set.map(({ content }) => ({ value: content }));
      return { rrsets: set.length === 0 ? [] : [{ ttl: set[0].ttl, records }] };
    }

    if (pathname === base && method === "POST") {
      assert.not.ok(zone.records.some(isIn(complete(body.name), body.type)), "the RRSet exists");
      return startChange(body.name, body.type, body.ttl, values);
    }

    const [name, type, ...rest] = pathname.replace(`${base}/`, "").split("/");
    const set = zone.records.filter(isIn(complete(name), type));
    assert.ok(set.length > 0, "RRSet not found");

    const changes = {
      DELETE: [set[0].ttl, []],
      "POST actions set_records": [set[0].ttl, values],
      "POST actions change_ttl": [body.ttl, set.map(({ content }) => content)],
    };

    return startChange(name, type, ...changes[[method, ...rest].join(" ")]);
  };

  return {
    refusal: (message) => JSON.stringify({ error: { code: "invalid_input", message } }),
    answer: (...request) => JSON.stringify(answer(...request)),
  };
}

const element = (name: string, content: string | number): string => `<${name}>${content}</${name}>`;

const contentsOf = (xml: string, name: string): string[] =>
  [...xml.matchAll(new RegExp(`<${name}>(.*?)</${name}>`, "gs"))].map(([, content]) => content);

export function route53(zone: Zone): Provider {
  const sortKey = (name: string): string => `${name.split(".").filter(Boolean).reverse().join(".")}.`;

  /** The list begins at the name, and does not end with it. */
  const listFrom = (start: string): string => {
    const sets = zone.records
      .filter((record) => record === zone.records.find(isIn(record.name, record.type)))
      .filter(({ name }) => sortKey(name) >= sortKey(start))
      .sort((one, other) => (sortKey(one.name) + one.type < sortKey(other.name) + other.type ? -1 : 1))
      .map(({ name, type, ttl }) => {
        const values = zone.records.filter(isIn(name, type)).map(({ content }) => element("Value", content));
        const records = element(
          "ResourceRecords",
          values.map((one) => element("ResourceRecord", one)).join(""),
        );

        const head = element("Name", `${name}.`) + element("Type", type) + element("TTL", ttl);
        return element("ResourceRecordSet", head + records);
      });

    const content = element("ResourceRecordSets", sets.join("")) + element("IsTruncated", "false");
    return element("ListResourceRecordSetsResponse", content);
  };

  const applyChange = (change: string): void => {
    const [action, name, type, ttl] = ["Action", "Name", "Type", "TTL"].map(
      (key) => contentsOf(change, key)[0],
    );

    const host = name.replace(/\.$/, "");
    const values = contentsOf(change, "Value");
    assert.ok(values.length > 0, "ResourceRecords must not be empty");

    if (action === "DELETE") {
      const present = zone.records
        .filter(isIn(host, type))
        .map((record) => `${record.ttl} ${record.content}`);
      assert.equal(
        present,
        values.map((value) => `${ttl} ${value}`),
        "the values do not match",
      );
    } else {
      assert.is(action, "UPSERT");
    }

    replaceSet(zone, host, type, Number(ttl), action === "DELETE" ? [] : values);
  };

  return {
    refusal: (message) =>
      element(
        "ErrorResponse",
        element("Error", element("Code", "InvalidInput") + element("Message", message)),
      ),
    answer: (method, { pathname, searchParams }, body) => {
      assert.is(pathname.replace(/\/$/, ""), `/2013-04-01/hostedzone/${ZONE_ID}/rrset`);

      if (method === "GET") {
        return listFrom(searchParams.get("name") ?? "");
      }

      assert.not.ok(zone.isLocked, "the zone is locked");
      contentsOf(body, "Change").forEach(applyChange);
      return element("ChangeResourceRecordSetsResponse", element("ChangeInfo", element("Status", "PENDING")));
    },
  };
}
