/**
 * A strict validator of OpenAPI 3.1 documents (https://spec.openapis.org/oas/v3.1.0). Each object must have its
 * required fields and no unknown ones, and each reference must resolve to the right kind of object. It supports only
 * the parts of the specification that Proconsul's document uses.
 */

type Json = null | boolean | number | string | Json[] | { [name: string]: Json }
type Fields = { [name: string]: Json }

export interface Operation {
  path: string
  method: string
  parameters: { name: string; in: string }[]
  /** Media types by status. */
  responses: Record<string, string[]>
  body: string[]
}

const SCHEMA_TYPES = new Set(['object', 'array', 'string', 'integer', 'number', 'boolean', 'null'])
const METHODS = new Set(['get', 'put', 'post', 'delete', 'options', 'head', 'patch', 'trace'])

/**
 * @returns all operations
 * @throws Error with the location of the first problem
 */
export function readOpenApi(document: unknown): Operation[] {
  const root = document as Fields
  const found: Operation[] = []
  const ids = new Set<string>()

  function fail(at: string, reason: string): never {
    throw new Error(`${at}: ${reason}`)
  }

  /** Checks an object against a list of allowed fields, in which `!` marks the required ones. */
  function fields(value: Json | undefined, at: string, allowed: string): Fields {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return fail(at, 'is not an object')
    const names = allowed.split(' ')
    for (const name of Object.keys(value)) {
      if (!names.includes(name) && !names.includes(`${name}!`)) fail(at, `has unknown field ${name}`)
    }
    for (const name of names)
      if (name.endsWith('!') && !(name.slice(0, -1) in value)) fail(at, `lacks ${name.slice(0, -1)}`)
    return value
  }

  function map(value: Json | undefined, at: string, read: (each: Json, at: string, name: string) => void): void {
    if (value === undefined) return
    if (typeof value !== 'object' || value === null || Array.isArray(value)) fail(at, 'is not a map')
    for (const [name, each] of Object.entries(value)) read(each, `${at}/${name}`, name)
  }

  function list(value: Json | undefined, at: string): Json[] {
    return value === undefined ? [] : Array.isArray(value) ? value : fail(at, 'is not a list')
  }

  function text(value: Json | undefined, at: string): string {
    return typeof value === 'string' && value !== '' ? value : fail(at, 'is not a non-empty string')
  }

  /** Resolves a `$ref`; returns other values unchanged. */
  function resolved(value: Json, at: string, section: string): Json {
    if (typeof value !== 'object' || value === null || !('$ref' in value)) return value
    const to = text((value as Fields).$ref, at)
    if (!to.startsWith(`#/components/${section}/`)) fail(at, `does not refer to ${section}: ${to}`)
    const name = to.slice(`#/components/${section}/`.length)
    const target = ((root.components as Fields)[section] as Fields)[name]
    return target ?? fail(at, `has an unresolved reference: ${to}`)
  }

  function schema(value: Json, at: string): void {
    if (typeof value === 'boolean') return
    const allowed =
      '$ref type properties required additionalProperties items description examples enum const oneOf anyOf format maxItems contentEncoding'
    const one = fields(value, at, allowed)
    if ('$ref' in one) {
      resolved(one, at, 'schemas')
      if (Object.keys(one).length > 1) fail(at, 'has fields beside $ref')
      return
    }
    for (const type of [one.type ?? []].flat()) if (!SCHEMA_TYPES.has(String(type))) fail(at, `type ${String(type)}`)
    map(one.properties, `${at}/properties`, schema)
    for (const name of list(one.required, at)) {
      if (!(text(name, at) in (one.properties as Fields))) fail(at, `requires undeclared property ${String(name)}`)
    }
    for (const name of ['items', 'additionalProperties']) if (name in one) schema(one[name]!, `${at}/${name}`)
    for (const name of ['oneOf', 'anyOf']) {
      for (const [i, each] of list(one[name], at).entries()) schema(each, `${at}/${name}/${i}`)
    }
    if ('examples' in one) list(one.examples, at)
    if ('enum' in one && list(one.enum, at).length === 0) fail(at, 'has an empty enum')
  }

  function parameter(given: Json, at: string): { name: string; in: string } {
    const allowed = 'name! in! required description schema! allowEmptyValue'
    const one = fields(resolved(given, at, 'parameters'), at, allowed)
    schema(one.schema!, `${at}/schema`)
    const location = text(one.in, at)
    if (!['path', 'query'].includes(location)) fail(at, `has unsupported location ${location}`)
    if (location === 'path' && one.required !== true) fail(at, 'is in the path, but not required')
    if (location !== 'query' && 'allowEmptyValue' in one) fail(at, 'may be empty only in the query')
    return { name: text(one.name, at), in: location }
  }

  function content(value: Json | undefined, at: string): string[] {
    const types: string[] = []
    map(value, at, (media, mediaAt, type) => {
      if (!/^\w+\/[\w.+-]+$/.test(type)) fail(mediaAt, 'is not a media type')
      schema(fields(media, mediaAt, 'schema!').schema!, mediaAt)
      types.push(type)
    })
    return types
  }

  function operation(value: Json, at: string, path: string, method: string): void {
    if (!METHODS.has(method)) fail(at, 'is not an HTTP method')
    const one = fields(value, at, 'operationId! tags summary! description parameters requestBody responses!')
    const id = text(one.operationId, at)
    if (ids.has(id)) fail(at, `has a duplicate operationId: ${id}`)
    ids.add(id)
    text(one.summary, at)
    const parameters = list(one.parameters, at).map((each, i) => parameter(each, `${at}/parameters/${i}`))
    if (new Set(parameters.map((each) => `${each.in} ${each.name}`)).size < parameters.length)
      fail(at, 'has a duplicate parameter')
    const named = [...path.matchAll(/\{([^}]*)\}/g)].map(([, name]) => name)
    const inPath = parameters.filter((each) => each.in === 'path').map(({ name }) => name)
    if (named.join() !== inPath.join()) fail(at, `the path names ${named.join()}, the parameters ${inPath.join()}`)
    const responses: Record<string, string[]> = {}
    map(one.responses, `${at}/responses`, (response, responseAt, status) => {
      if (!/^([1-5]\d\d|[1-5]XX|default)$/.test(status)) fail(responseAt, 'is not a status code')
      const checked = fields(response, responseAt, 'description! headers content')
      text(checked.description, responseAt)
      map(checked.headers, `${responseAt}/headers`, (header, headerAt) => {
        schema(
          fields(resolved(header, headerAt, 'headers'), headerAt, 'description required schema!').schema!,
          headerAt,
        )
      })
      responses[status] = content(checked.content, `${responseAt}/content`)
    })
    if (Object.keys(responses).length === 0) fail(at, 'has no response')
    const body =
      one.requestBody === undefined
        ? []
        : content(fields(one.requestBody, `${at}/requestBody`, 'content! required').content, `${at}/requestBody`)
    found.push({ path, method: method.toUpperCase(), parameters, responses, body })
  }

  fields(root, '#', 'openapi! info! servers security paths! components')
  if (!/^3\.1\.\d+$/.test(text(root.openapi, '#/openapi'))) fail('#/openapi', 'is not version 3.1')
  const info = fields(root.info, '#/info', 'title! summary description license version!')
  fields(info.license, '#/info/license', 'name! identifier')
  for (const server of list(root.servers, '#/servers')) fields(server, '#/servers', 'url! description')
  const parts = fields(root.components, '#/components', 'securitySchemes parameters headers schemas')
  map(parts.schemas, '#/components/schemas', schema)
  map(parts.parameters, '#/components/parameters', parameter)
  map(parts.securitySchemes, '#/components/securitySchemes', (scheme, at) => {
    fields(scheme, at, 'type! in name scheme description')
  })
  for (const requirement of list(root.security, '#/security')) {
    map(requirement, '#/security', (_, at, name) => {
      if (!(name in (parts.securitySchemes as Fields))) fail(at, 'is not a declared security scheme')
    })
  }
  map(root.paths, '#/paths', (item, at, path) => {
    if (!/^\/[^?#]*$/.test(path)) fail(at, 'is not a path')
    map(item, at, (each, eachAt, method) => operation(each, eachAt, path, method))
  })
  return found
}
