// Holds openapi.json to the OpenAPI standard, and every request and reply to openapi.json.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { Validator } from "@seriousme/openapi-schema-validator";
import { Ajv2020 } from "ajv/dist/2020.js";
import formats from "ajv-formats";

type Body = { description: string; content?: Record<string, { schema: object }> };
export type Operation = {
  operationId: string;
  security?: { access?: string[] }[];
  requestBody?: Body & { required: boolean };
  responses: Record<string, Body>;
};

export const document = JSON.parse(
  readFileSync(new URL("../../src/Node/Admin/openapi.json", import.meta.url), "utf8"));

const validator = new Validator();
const verdict = await validator.validate(structuredClone(document));
assert(verdict.valid, JSON.stringify(verdict.errors, null, 2));
const paths = validator.resolveRefs().paths as Record<string, Record<string, Operation>>;
const uncalled = new Set(Object.values(paths).flatMap(Object.values).map((one) => one.operationId));

const ajv = new Ajv2020({ strict: true, allowUnionTypes: true, allErrors: true });
formats.default(ajv);
for (const bits of [32, 64]) {
  ajv.addFormat(`uint${bits}`, { type: "number", validate: (value) => value >= 0 && value <= 2 ** bits });
}

// Clients must accept members that the document lacks. This daemon must send none.
function close(schema: any) {
  if (schema.properties) schema.additionalProperties = false;
  Object.values(schema).filter((part) => part instanceof Object).forEach(close);
}
close(paths);

function check(schema: object, json: string, what: string) {
  assert(ajv.validate(schema, JSON.parse(json)), `${what}: ${ajv.errorsText()} in ${json}`);
}

export function operationOf(method: string, path: string): Operation {
  return paths[path][method.toLowerCase()];
}

/** The least role that may call an operation over HTTPS; undefined if it is only for the socket. */
export function roleOf(operation: Operation): string | undefined {
  const choices: NonNullable<Operation["security"]> = operation.security ?? document.security;
  return choices.find((choice) => choice.access)?.access?.[0];
}

export function checkRequest(operation: Operation, body: string) {
  const schema = operation.requestBody?.content?.["application/json"]?.schema;
  if (schema && (body || operation.requestBody!.required))
    check(schema, body, `the request of ${operation.operationId}`);
}

/** Of an event stream, `body` is the data of one event. */
export function checkReply(operation: Operation, status: number, type: string | undefined, body: string) {
  const what = `the reply ${status} of ${operation.operationId}`;
  const described = operation.responses[status] ?? operation.responses.default;
  const isDescribed = status in operation.responses || described.description.includes(`${status} `);
  assert(isDescribed, `${what} is not described`);
  assert.equal(type, Object.keys(described.content ?? {})[0], what);
  if (type && type !== "application/octet-stream") check(described.content![type].schema, body, what);
  if (status < 300) uncalled.delete(operation.operationId);
}

export function checkAllWereCalled() {
  assert.deepEqual([...uncalled], [], "these operations never succeeded; call them in tests/Api/tour.ts");
}
