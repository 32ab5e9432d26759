// fleet's API in Google's discovery format, which client generators read. Names, paths and ids are fleet's.

const text = { type: "string" };
const refer = (schema: string) => ({ $ref: schema });
const listOf = (schema: string) => ({ type: "array", items: refer(schema) });

const objectOf = (id: string, properties: Readonly<Record<string, unknown>>) => ({
  [id]: { id, type: "object", properties },
});

const state = { type: "string", enum: ["inactive", "loaded", "launched"] };

const schemas = {
  ...objectOf("Machine", {
    id: text,
    primaryIP: text,
    metadata: { type: "object", properties: {}, additionalProperties: text },
  }),
  ...objectOf("MachinePage", { machines: listOf("Machine"), nextPageToken: text }),
  ...objectOf("UnitOption", { section: text, name: text, value: text }),
  ...objectOf("Unit", {
    name: text,
    options: listOf("UnitOption"),
    desiredState: state,
    currentState: state,
    machineID: { ...text, required: true },
  }),
  ...objectOf("UnitPage", { units: listOf("Unit"), nextPageToken: text }),
  ...objectOf("UnitState", {
    name: text,
    hash: text,
    machineID: text,
    systemdLoadState: text,
    systemdActiveState: text,
    systemdSubState: text,
  }),
  ...objectOf("UnitStatePage", { states: listOf("UnitState"), nextPageToken: text }),
};

const inQuery = (...names: readonly string[]) =>
  Object.fromEntries(names.map((name) => [name, { ...text, location: "query" }]));

const list = (id: string, path: string, page: string, what: string, ...filters: readonly string[]) => ({
  id,
  description: `Retrieve a page of ${what} objects.`,
  httpMethod: "GET",
  path,
  parameters: inQuery("nextPageToken", ...filters),
  response: refer(page),
});

const onUnit = (id: string, httpMethod: string, description: string) => ({
  id,
  description,
  httpMethod,
  path: "units/{unitName}",
  parameters: { unitName: { ...text, location: "path", required: true } },
  parameterOrder: ["unitName"],
});

export const discovery = {
  kind: "discovery#restDescription",
  discoveryVersion: "v1",
  id: "fleet:v1",
  name: "schema",
  version: "v1",
  title: "fleet API",
  description: "",
  documentationLink: "http://github.com/coreos/fleet",
  protocol: "rest",
  icons: { x16: "", x32: "" },
  labels: [],
  // A client generator puts the endpoint there, as with fleet.
  baseUrl: "$ENDPOINT/fleet/v1/",
  basePath: "/fleet/v1/",
  rootUrl: "$ENDPOINT/",
  servicePath: "fleet/v1/",
  batchPath: "batch",
  parameters: {},
  auth: {},
  schemas,
  resources: {
    Machines: { methods: { List: list("fleet.Machine.List", "machines", "MachinePage", "Machine") } },
    Units: {
      methods: {
        List: list("fleet.Unit.List", "units", "UnitPage", "Unit"),
        Get: {
          ...onUnit("fleet.Unit.Get", "GET", "Retrieve a single Unit object."),
          response: refer("Unit"),
        },
        Delete: onUnit("fleet.Unit.Delete", "DELETE", "Delete the referenced Unit object."),
        Set: { ...onUnit("fleet.Unit.Set", "PUT", "Create or update a Unit."), request: refer("Unit") },
      },
    },
    UnitState: {
      methods: {
        List: list("fleet.UnitState.List", "state", "UnitStatePage", "UnitState", "unitName", "machineID"),
      },
    },
  },
};
