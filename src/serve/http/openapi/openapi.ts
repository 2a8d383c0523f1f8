/**
 * Builds the OpenAPI 3.1 document (https://spec.openapis.org/oas/v3.1.0) from the endpoint declarations and the
 * schemas. Loaded on the first request for it.
 */
import { trimTrailing } from '../../../base/text/trim.ts'
import { type Content, type Operation, operationsOf, type Route, type RouteOperation } from '../framework/endpoint.ts'
import { HEADERS, type HeaderName } from './components/headers.ts'
import { PARAMETER_NOTES } from './components/parameter-notes.ts'
import { PARAMETERS, type ParameterName } from './components/parameters.ts'
import { SCHEMAS } from './components/schemas.ts'
import { describePermission } from './permissions.ts'
import { anyOf, list, listOrNull, orNull, ref, type Schema, string } from './schemas/schema.ts'

export function openApi(routes: readonly Route[]): Record<string, unknown> {
  const paths: Record<string, Record<string, unknown>> = {}
  for (const each of routes.flatMap(operationsOf)) {
    paths[each.path] = { ...paths[each.path], [each.method.toLowerCase()]: describe(each) }
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Proconsul',
      summary: 'The HTTP API of Consul 1.16.4, with a few extensions',
      description:
        'Every blocking read can also be followed as server-sent events: send "Accept: text/event-stream". ' +
        'KV keys and other trailing path parameters may contain slashes.',
      version: '1.16.4',
      license: { name: 'MPL-2.0', identifier: 'MPL-2.0' },
    },
    servers: [{ url: '/' }],
    security: [{}, { token: [] }, { bearer: [] }],
    paths,
    components: {
      securitySchemes: {
        token: { type: 'apiKey', in: 'header', name: 'X-Consul-Token' },
        bearer: { type: 'http', scheme: 'bearer' },
      },
      parameters: Object.fromEntries(
        Object.entries(PARAMETERS).map(([name, { description, schema }]) => [
          name,
          { name, in: 'query', required: false, allowEmptyValue: true, description, schema },
        ]),
      ),
      headers: Object.fromEntries(
        Object.entries(HEADERS).map(([key, { description, required, schema }]) => [
          key,
          { description, required, schema },
        ]),
      ),
      schemas: SCHEMAS,
    },
  }
}

function describe({ method, pattern, subpath, path, operation }: RouteOperation): Record<string, unknown> {
  const { summary, permission, parameters = [], body, response, headers = [], statuses = {}, blocking } = operation
  const description = describePermission(permission)
  const inPath = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => ({
    name,
    in: 'path',
    required: true,
    schema: { type: 'string' },
  }))
  const others = Object.entries(statuses).map(([status, other]) => [
    status,
    { description: other.description, ...headerRefs(other.headers), ...contents(other.response) },
  ])
  return {
    operationId: operationId(pattern, subpath, method),
    tags: [pattern.split('/')[2]!],
    summary,
    ...(description === undefined ? {} : { description }),
    parameters: [...inPath, ...parameters.map((name) => parameterRef(`${method} ${path}`, name))],
    ...(body === undefined ? {} : { requestBody: { content: Object.fromEntries(media([body])) } }),
    responses: {
      200: {
        description: response === undefined ? 'Success, without a body' : 'Success',
        ...headerRefs(headers),
        ...contents(response, blocking ? [EVENTS] : []),
      },
      ...Object.fromEntries(others),
      default: { description: 'Error message', content: { 'text/plain': { schema: string } } },
    },
  }
}

type Media = [type: string, content: { schema: Schema }]

const EVENTS: Media = ['text/event-stream', { schema: string }]

/** A description beside `$ref` overrides that of the component. */
function parameterRef(endpoint: string, name: ParameterName): Schema {
  const description = PARAMETER_NOTES[`${endpoint}?${name}`]
  return { $ref: `#/components/parameters/${name}`, ...(description === undefined ? {} : { description }) }
}

function headerRefs(names: readonly HeaderName[] = []): { headers: Record<string, Schema> } {
  const all: readonly HeaderName[] = [...names, 'DefaultPolicy']
  return {
    headers: Object.fromEntries(all.map((name) => [HEADERS[name].name, { $ref: `#/components/headers/${name}` }])),
  }
}

function contents(response: Operation['response'], more: Media[] = []): { content?: Record<string, unknown> } {
  if (response === undefined) return {}
  const forms = typeof response === 'string' ? [response] : response
  return { content: Object.fromEntries([...media(forms), ...more]) }
}

const MEDIA: Partial<Record<Content, string>> = {
  binary: 'application/octet-stream',
  text: 'text/plain',
  gzip: 'application/x-gzip',
  html: 'text/html',
  events: 'text/event-stream',
}

/** Each non-JSON content has its own media type; several JSON schemas become `anyOf`. */
function media(forms: readonly Content[]): Media[] {
  const plain = forms.flatMap((form): Media[] => {
    const type = MEDIA[form]
    return type === undefined ? [] : [[type, { schema: type.startsWith('text/') ? string : {} }]]
  })
  const schemas = forms.filter((form) => MEDIA[form] === undefined).map(jsonSchema)
  if (schemas.length === 0) return plain
  return [['application/json', { schema: schemas.length === 1 ? schemas[0]! : anyOf(...schemas) }], ...plain]
}

function jsonSchema(form: Content): Schema {
  const one = ref(trimTrailing(form, '[]?'))
  if (!form.includes('[]')) return form.endsWith('?') ? orNull(one) : one
  return form.endsWith('?') ? listOrNull(one) : list(one)
}

/** Builds an operation ID such as `getV1CatalogNodes`. */
function operationId(pattern: string, subpath: string, method: string): string {
  const words = `${pattern}${subpath}`.split(/[^A-Za-z0-9]+/).filter((word) => word !== '')
  const end = pattern.endsWith('/') && subpath === '' ? 'Of' : ''
  return method.toLowerCase() + words.map((word) => word[0]!.toUpperCase() + word.slice(1)).join('') + end
}
