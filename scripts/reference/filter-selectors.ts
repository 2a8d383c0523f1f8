/** The selectors that `?filter=` accepts at each endpoint, from the tables that filters are compiled against. */

import * as filter from '../../src/core/filter/fields.ts'
import { EVENT_FIELDS } from '../../src/core/history/selection.ts'
import type { Operation } from '../../src/serve/http/framework/endpoint.ts'
import { anchor, code, codes, grouped, type Page, page, table } from './markdown.ts'

/**
 * What each endpoint filters, by the first pattern that matches. test/e2e/docs/reference.test.ts checks it with an
 * agent.
 */
export const FILTERED = (
  [
    ['Nodes', /^GET \/v1\/catalog\/nodes$/, filter.NODE_FIELDS],
    ['Services', /^GET \/v1\/(agent\/services|catalog\/node)/, filter.NODE_SERVICE_FIELDS],
    ['Catalog instances', /^GET \/v1\/catalog\/(service|connect)/, filter.SERVICE_NODE_FIELDS],
    ['Checks', /^GET \/v1\/(agent\/checks|health\/(checks|node|state))/, filter.HEALTH_CHECK_FIELDS],
    ['Instances with health', /^GET \/v1\/(health\/|internal\/ui\/services)/, filter.CHECK_SERVICE_NODE_FIELDS],
    ['Events', /^GET \/v1\/history/, EVENT_FIELDS],
    ['Members', /^GET \/v1\/agent\/members/, filter.MEMBER_FIELDS],
    ['Intentions', /^GET \/v1\/connect\/intentions/, filter.INTENTION_FIELDS],
    ['Service defaults', /^GET \/v1\/config\//, filter.SERVICE_DEFAULTS_FIELDS],
    ['Exported services', /^GET \/v1\/exported-services/, filter.EXPORTED_SERVICE_FIELDS],
    ['Nodes with services', /^GET \/v1\/internal\/ui\/nodes/, filter.NODE_INFO_FIELDS],
  ] as const
).map(([title, pattern, fields]) => ({ title, pattern, fields }))

const subjects = (endpoints: readonly string[]) =>
  grouped(FILTERED, endpoints, (name) => name, 'scripts/reference/filter-selectors.ts')

/** The description of an endpoint's `filter` parameter. */
export function selectorsLink(endpoint: string): string {
  const [{ title }] = subjects([endpoint]).find(([, members]) => members.length > 0)!
  return `A [filter expression](../http-api.md#filters) with [these selectors](filter-selectors.md#${anchor(title)})`
}

const TYPES = { text: 'string', int: 'integer', bool: 'boolean' }

export function selectorsOf(fields: filter.Fields, prefix = ''): [selector: string, type: string][] {
  return Object.entries(fields).flatMap(([name, field]) => selectorsAt(prefix + name, field))
}

function selectorsAt(path: string, field: filter.Field): [string, string][] {
  if (field.kind === 'struct') return selectorsOf(field.fields, `${path}.`)
  if (field.kind === 'map') return [[path, 'map'], ...selectorsAt(`${path}.KEY`, field.of)]
  if (field.kind !== 'list') return [[path, TYPES[field.kind]]]
  return field.of.kind === 'struct' ? [[path, 'list of objects'], ...selectorsAt(path, field.of)] : [[path, 'list']]
}

export function filterPage(operations: readonly { name: string; operation: Operation }[]): Page {
  const endpoints = operations.filter(({ operation }) => operation.parameters?.includes('filter'))
  return page('endpoints/filter-selectors.md', 'Filter selectors', [
    'The selectors of [filter expressions](../http-api.md#filters), whose type decides the operators. `KEY` stands for any key of a map.',
    ...subjects(endpoints.map(({ name }) => name)).flatMap(([{ title, fields }, members]) => [
      `## ${title}`,
      members.length === 0 ? '' : `For ${codes(members)}.`,
      table(
        ['type', 'selectors'],
        Array.from(
          Map.groupBy(selectorsOf(fields), ([, type]) => type),
          ([type, selectors]) => [type, selectors.map(([name]) => code(name)).join(', ')],
        ),
      ),
    ]),
  ])
}
