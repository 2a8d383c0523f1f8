/**
 * `f(...list)` throws a RangeError at about 120,000 items, so the product spreads only lists that its source bounds.
 * src/base/data/lists.ts has the replacements.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { type AnyNode, parse } from 'acorn'
import { transformSync } from 'esbuild'

const ROOT = resolve(import.meta.dirname, '../..')
const NOT_PRODUCT = /[./-](test|testing|suite|d)\.tsx?$|\/(testing|testdata)\/|^src\/sim\//

/** By file: how a spread expression starts, and what bounds it. */
const BOUNDED: Record<string, Record<string, string>> = {
  'src/agent/network/discover/api.ts': { 'path.split': 'a literal path' },
  'src/agent/telemetry/leaf-expiry.ts': { gauge: 'a tuple' },
  'src/api/endpoints/coordinate.ts': { 'a.Vec.map': 'the eight dimensions of a coordinate' },
  'src/base/go/template.ts': { 'args.map': 'the arguments of one call in a template' },
  'src/base/text/text.ts': { codes: 'ARGUMENTS_MAX' },
  'src/tools/as-user/run.ts': { 'userHelperCommand(': 'a tuple' },
  'src/cli/cluster/root-files.ts': { found: 'a tuple' },
  'src/cli/help.ts': { 'http.map': "a command's flags", 'own.map': "a command's flags" },
  'src/tools/take-over/trial.ts': { 'plan.owner.groups': 'the groups of a process' },
  'src/tools/take-over/unit-texts.ts': { command: "the agent's arguments" },
  'src/core/local/aliases.ts': { 'aggregate(': 'a tuple' },
  'src/core/methods/catalog/acl.ts': { 'checkOwner(': 'a tuple' },
  'src/core/peering/export-services.ts': { 'this.#markOf(': 'a tuple' },
  'src/host/disk/files.ts': { parts: 'the depth of the data directory' },
  'src/host/disk/pinned-path.ts': { 'namesOf(': "a link's target" },
  'src/host/process/capacity.ts': { 'steps.slice': 'the depth of a cgroup' },
  'src/host/process/child-bytes.ts': { 'others.map': 'the environment of a process' },
  'src/host/process/platform/kill.ts': { 'taskkillOf(': 'a tuple' },
  'src/serve/http/openapi/openapi.ts': { schemas: "a route's declaration" },
  'src/wire/dns/dns.ts': { 'reader.bytes.subarray': 'a length of one byte' },
  'ui/components/kit/toolbar.tsx': { count: 'a tuple' },
  'ui/values.ts': { 'bytes.subarray': 'the step of its loop' },
}

/** Literals, constants and what is derived from them, and rest parameters, which were arguments already. */
function isBounded(node: AnyNode, rests: readonly string[]): boolean {
  switch (node.type) {
    case 'Identifier':
      return /^[A-Z][A-Z\d_]+$/.test(node.name) || rests.includes(node.name)
    case 'ArrayExpression':
      return node.elements.every((each) => each?.type !== 'SpreadElement' || isBounded(each.argument, rests))
    case 'ConditionalExpression':
      return isBounded(node.consequent, rests) && isBounded(node.alternate, rests)
    case 'MemberExpression':
      return isBounded(node.object, [])
    case 'CallExpression':
      return ['map', 'keys'].includes(methodOf(node.callee)) && isBounded(node.callee, [])
    default:
      return false
  }
}

const methodOf = (callee: AnyNode) =>
  callee.type === 'MemberExpression' && callee.property.type === 'Identifier' ? callee.property.name : ''

function unboundedSpreads(source: string, loader: 'ts' | 'tsx' = 'ts'): string[] {
  const { code } = transformSync(source, { loader })
  const found: string[] = []
  function visit(node: AnyNode, outer: readonly string[]): void {
    const last = 'params' in node ? node.params.at(-1) : undefined
    const isRest = last?.type === 'RestElement'
    const rests = isRest ? [...outer, code.slice(last.argument.start, last.argument.end)] : outer
    for (const each of 'arguments' in node ? node.arguments : []) {
      if (each.type === 'SpreadElement' && !isBounded(each.argument, rests))
        found.push(code.slice(each.argument.start, each.argument.end))
    }
    for (const child of Object.values(node)) if (typeof child === 'object' && child !== null) visit(child, rests)
  }
  visit(parse(code, { ecmaVersion: 'latest', sourceType: 'module' }), [])
  return found
}

test('the check tells bounded lists from others', () => {
  assert.deepEqual(unboundedSpreads('a.push(1, ...b); new C(...[...d]); Math.max(...(e ? f : []))'), [
    'b',
    '[...d]',
    'e ? f : []',
  ])
  assert.deepEqual(unboundedSpreads('const f = (...all) => g(...all, ...KINDS.map(h), ...(i ? [1] : []), [...j])'), [])
})

test('no list of unbounded length is spread into arguments', () => {
  const unused = new Set(Object.keys(BOUNDED))
  const found = globSync('{src,ui}/**/*.{ts,tsx}', { cwd: ROOT })
    .filter((file) => !NOT_PRODUCT.test(file))
    .flatMap((file) => {
      const source = readFileSync(join(ROOT, file), 'utf8')
      const spreads = /[(,]\s*(\/\/.*\s*)*\.\.\./.test(source)
        ? unboundedSpreads(source, file.endsWith('x') ? 'tsx' : 'ts')
        : []
      if (spreads.length > 0) unused.delete(file)
      const starts = Object.keys(BOUNDED[file] ?? {})
      return spreads.filter((text) => !starts.some((start) => text.startsWith(start))).map((text) => `${file}: ${text}`)
    })
  assert.deepEqual(found, [])
  assert.deepEqual([...unused], [], 'exceptions that are not needed')
})
