/** Checks that the benchmark has a row, or a reason for none, for every route, DNS form and command. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LOOKUP_LABELS } from '../../../src/core/dns/name.ts'
import { TABLE } from '../../../src/main/table.ts'
import { operationsOf } from '../../../src/serve/http/framework/endpoint.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import type { Step } from '../row.ts'
import { ROWS } from './index.ts'
import { UNMEASURED } from './unmeasured.ts'

const COMMANDS = Object.keys(TABLE)
const isGroup = (name: string) => COMMANDS.some((other) => other.startsWith(`${name} `))

/** Each operation, with a pattern for the requests that reach it. Of several that match, the longest key wins. */
const OPERATIONS = new Map([
  ...ROUTES.flatMap(operationsOf).map(({ method, pattern, subpath }): [string, RegExp] => {
    const rest = subpath === '' ? '.*' : `[^/]+${subpath.replace('{name}', '.+')}`
    const path = RegExp.escape(pattern) + (pattern.endsWith('/') ? rest : '')
    return [`${method} ${pattern}${subpath}`, new RegExp(`^${method} ${path}$`)]
  }),
  ...[...LOOKUP_LABELS].map((label): [string, RegExp] => [`DNS ${label}`, new RegExp(`^DNS .*\\.${label}\\.`)]),
  ...COMMANDS.map((name): [string, RegExp] => [`consul ${name}`, new RegExp(`^consul ${name}( |$)`)]),
])

function operationOf(step: Step): string | undefined {
  const request =
    step.kind === 'http'
      ? `${step.method} ${step.path.split('?')[0]}`
      : step.kind === 'dns'
        ? `DNS ${step.name}`
        : `consul ${step.line}`
  const matching = [...OPERATIONS].filter(([, pattern]) => pattern.test(request)).map(([key]) => key)
  return matching.sort((a, b) => b.length - a.length)[0]
}

const measured = new Set(ROWS.map(({ step }) => operationOf(step)))
const unmeasured = Object.values(UNMEASURED).flat()

test('every route, DNS form and command has a row or a reason', () => {
  const groups = COMMANDS.filter(isGroup).map((name) => `consul ${name}`)
  const missing = [...OPERATIONS.keys()].filter(
    (key) => !measured.has(key) && !unmeasured.includes(key) && !groups.includes(key),
  )
  assert.deepEqual(missing, [], 'add a row in bench/everything/rows, or a reason in unmeasured.ts')
})

test('a reason is for an operation that exists and has no row', () => {
  assert.deepEqual(
    unmeasured.filter((key) => !OPERATIONS.has(key) || measured.has(key)),
    [],
  )
})

test('each row has its own name, and a route or command of the tables', () => {
  const names = ROWS.map(({ name }) => name)
  assert.deepEqual(
    names.filter((name, n) => names.indexOf(name) !== n),
    [],
  )
  assert.deepEqual(
    ROWS.filter(({ step }) => step.kind !== 'dns' && !operationOf(step)).map(({ name }) => name),
    [],
  )
})
