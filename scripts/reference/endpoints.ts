/** The reference of HTTP endpoints, by subject, from the endpoint declarations and the OpenAPI components. */
import {
  type BodyLimit,
  type Operation,
  operationsOf,
  type Route,
  type RouteOperation,
} from '../../src/serve/http/framework/endpoint.ts'
import { HEADERS, type HeaderName } from '../../src/serve/http/openapi/components/headers.ts'
import { PARAMETER_NOTES } from '../../src/serve/http/openapi/components/parameter-notes.ts'
import { PARAMETERS, type ParameterName } from '../../src/serve/http/openapi/components/parameters.ts'
import { describePermission } from '../../src/serve/http/openapi/permissions.ts'
import { ROUTES } from '../../src/serve/http/routes.ts'
import { fromNamedSchema, fromSchema } from './declared.ts'
import { BODIES } from './descriptions/bodies.ts'
import { ENDPOINT_NOTES } from './descriptions/endpoints.ts'
import { FieldTables, undescribed } from './field-tables.ts'
import { filterPage, selectorsLink } from './filter-selectors.ts'
import { anchor, code, codes, escaped, grouped, type Page, page, pageEnd, table } from './markdown.ts'
import { ResponseObjects } from './responses.ts'

/** An endpoint is listed under the first subject that matches its path. */
const SUBJECTS = (
  [
    ['kv', 'Keys and sessions', /^\/v1\/(kv|session)/],
    ['txn', 'Transactions', /^\/v1\/txn/],
    ['services', 'Services and checks of an agent', /^\/v1\/agent\/(service|check|health|maintenance)/],
    ['catalog', 'Catalog', /^\/v1\/(catalog|drains|failover|history|callers)/],
    ['health', 'Health and prepared queries', /^\/v1\/(health|query)/],
    ['login', 'Logins and auth methods', /^\/v1\/acl\/(auth-method|binding-rule|log|oidc)/],
    ['acl', 'Access control', /^\/v1\/acl/],
    ['mesh', 'Service mesh', /^\/v1\/(config|connect|agent\/connect|discovery-chain)/],
    ['peering', 'Cluster peering', /^\/v1\/(peering|(ex|im)ported-services)/],
    ['operator', 'Cluster operation', /^\/v1\/(operator|status|snapshot|coordinate)/],
    ['internal', 'Internal endpoints', /^\/v1\/internal/],
    ['agent', 'Agent, events and profiles', /^\/(v1\/(agent|event|features|follow|openapi)|debug)/],
  ] as const
).map(([file, title, pattern]) => ({ file, title, pattern }))

/** Explained once, in docs/reference/http-api.md. */
const CONSISTENCY: readonly ParameterName[] = ['stale', 'max_stale', 'consistent', 'cached']
const BLOCKING: readonly ParameterName[] = ['index', 'hash', 'wait']
const GENERAL: readonly ParameterName[] = ['dc', 'pretty', 'near', 'node-meta']
const COMMON_HEADERS: readonly HeaderName[] = [
  ...(['Index', 'KnownLeader', 'LastContact', 'Consistency', 'Backend'] as const),
  ...(['Filtered', 'DefaultPolicy', 'Cache', 'Age'] as const),
]

interface Listed extends RouteOperation {
  name: string
  bodyLimit: BodyLimit | undefined
}

export function endpointPages(): Page[] {
  const operations = ROUTES.toSorted((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1)).flatMap((route) =>
    operationsOf(route).map(
      (each): Listed => ({ ...each, name: `${each.method} ${each.path}`, bodyLimit: route.endpoint.bodyLimit }),
    ),
  )
  checkNotes(operations)
  const objects = new ResponseObjects()
  const subjects = grouped(SUBJECTS, operations, ({ path }) => path, 'scripts/reference/endpoints.ts')
  const pages = subjects.map(([{ file, title }, all]) => {
    const tables = new FieldTables('field')
    const members = all.filter((each) => !isRemoved(each))
    const removed = all.filter(isRemoved).map(({ name }) => name)
    const sections = members.flatMap((each) => operationSection(each, tables, objects))
    const bodies = tables.sections('###')
    return page(`endpoints/${file}.md`, `Endpoints: ${title}`, [
      '[HTTP API](../http-api.md) explains tokens, errors, and the parameters and headers that endpoints share.',
      table(
        ['endpoint', 'purpose'],
        members.map(({ name, operation }) => [`[${code(name)}](#${anchor(name)})`, escaped(operation.summary)]),
      ),
      removed.length === 0 ? '' : `The endpoints of legacy ACLs return 404: ${codes(removed)}.`,
      ...sections,
      ...(bodies.length === 0 ? [] : ['## Request bodies', '`[]` marks the elements of a list.', ...bodies]),
    ])
  })
  return [...pages, ...objects.pages(), filterPage(operations), indexEnd(subjects)]
}

/** Puts `/v1/kv/` before `/v1/kv-history/`. */
const sortKey = ({ pattern }: Route) => pattern.replaceAll('/', ' ')
const isRemoved = ({ operation }: Listed) => operation.summary.includes('(removed')

function checkNotes(operations: readonly Listed[]): void {
  const known = new Set(
    operations.flatMap(({ name, operation }) => [name, ...(operation.parameters ?? []).map((p) => `${name}?${p}`)]),
  )
  const stale = Object.keys({ ...ENDPOINT_NOTES, ...PARAMETER_NOTES }).filter((name) => !known.has(name))
  if (stale.length > 0) throw new Error(`notes on endpoints that do not exist: ${stale.join(', ')}`)
}

function indexEnd(subjects: readonly [(typeof SUBJECTS)[number], Listed[]][]): Page {
  const prefixes = (members: Listed[]) => [
    ...new Set(
      members.filter((each) => !isRemoved(each)).map(({ path }) => /^\/\w+(\/agent|\/acl)?\/[\w.-]+/.exec(path)![0]),
    ),
  ]
  return pageEnd('http-api.md', [
    table(
      ['subject', 'paths'],
      subjects.map(([{ file, title }, members]) => [`[${title}](endpoints/${file}.md)`, codes(prefixes(members))]),
    ),
    'The [response objects](endpoints/objects.md), [those of ACLs](endpoints/acl-objects.md) and the [selectors of filters](endpoints/filter-selectors.md) have pages of their own.',
    '### Common parameters',
    parameterTable('', [...GENERAL, ...BLOCKING, ...CONSISTENCY]),
    '### Common response headers',
    table(
      ['header', 'meaning'],
      COMMON_HEADERS.map((name) => [code(HEADERS[name].name), escaped(HEADERS[name].description)]),
    ),
  ])
}

function operationSection(listed: Listed, tables: FieldTables, objects: ResponseObjects): string[] {
  const { name, operation } = listed
  const { summary, permission, parameters = [], blocking, response, headers = [], statuses = {} } = operation
  const among = (names: readonly ParameterName[]) => codes(names.filter((each) => parameters.includes(each)))
  const own = parameters.filter((each) => ![...GENERAL, ...BLOCKING, ...CONSISTENCY].includes(each))
  const waits = blocking || parameters.includes('index') || parameters.includes('hash')
  const facts = [
    ['ACL', describePermission(permission) ?? 'No permission is required.'],
    ['[Blocking](../http-api.md#blocking-queries)', waits ? blockingText(among(BLOCKING), blocking) : ''],
    ['[Consistency](../http-api.md#consistency)', among(CONSISTENCY)],
    ['[Common parameters](../http-api.md#common-parameters)', among(GENERAL)],
    ['Body', bodyText(listed, tables)],
    ['Response', response === undefined ? 'no body' : objects.describe(response)],
    ...headers
      .filter((each) => !COMMON_HEADERS.includes(each))
      .map((each) => [`Header ${code(HEADERS[each].name)}`, escaped(HEADERS[each].description)]),
    ...Object.entries(statuses).map(([status, { description }]) => [`Status ${status}`, escaped(description)]),
  ]
  return [
    `## ${name}`,
    `${escaped(summary)}. ${ENDPOINT_NOTES[name] ?? ''}`.trimEnd(),
    facts
      .filter(([, value]) => value !== '')
      .map(([label, value]) => `- ${label}: ${value}`)
      .join('\n'),
    parameterTable(name, own),
  ]
}

const blockingText = (parameters: string, streams: Operation['blocking']) =>
  [parameters, streams ? 'event stream' : ''].filter(Boolean).join('; ')

function parameterTable(endpoint: string, names: readonly ParameterName[]): string {
  const rows = names.map((name) => {
    const { description, schema } = PARAMETERS[name]
    if (description === '') throw new Error(`the parameter ${name} has no description`)
    const choices = schema.enum as string[] | undefined
    const type = schema.const === '' ? 'flag' : fromSchema(schema).type.replace('list of strings', 'string')
    const text =
      name === 'filter' ? selectorsLink(endpoint) : (PARAMETER_NOTES[`${endpoint}?${name}`] ?? escaped(description))
    return [code(name), choices === undefined ? type : codes(choices), text]
  })
  return table(['parameter', 'type', 'description'], rows)
}

function bodyText({ name, method, operation: { body }, bodyLimit }: Listed, tables: FieldTables): string {
  if (body === undefined) return method === 'PUT' || method === 'POST' ? `none (${limitText(bodyLimit!)})` : ''
  const limit = limitText(bodyLimit!)
  if (body === 'binary' || body === 'text') return `${body === 'text' ? 'text' : 'any bytes'} (${limit})`
  if (body === 'GivenConfigEntry') return `a [configuration entry](../config-entry-fields.md) (${limit})`
  const declared = fromNamedSchema(body)
  if (declared.fields === undefined) return `JSON ${declared.type} (${limit})`
  const fields = BODIES[body]
  if (fields === undefined) throw undescribed(name, `the body ${body}`)
  return `${declared.type.replace(/objects?/, tables.link(declared, fields))} (${limit})`
}

const CONFIG_KEYS = { kvValueBytesMax: 'limits.kv_max_value_size', txnBytesMax: 'limits.txn_max_req_len' }

function limitText(limit: BodyLimit): string {
  if (typeof limit === 'string') return `limit: ${code(CONFIG_KEYS[limit])}`
  if (limit === Number.POSITIVE_INFINITY) return 'no limit'
  return `limit: ${limit < 1 << 20 ? `${limit >> 10} KiB` : `${limit >> 20} MiB`}`
}
