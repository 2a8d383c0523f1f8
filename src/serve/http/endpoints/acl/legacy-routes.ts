/** Endpoint declarations: the legacy ACL system, which Consul has removed. */

import { SMALL_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, NO_PERMISSION } from '../../framework/endpoint.ts'
import { BLOCKING_PARAMS, QUERY_HEADERS } from '../common.ts'
import { legacy } from './acl.ts'

type Schemas = Omit<NonNullable<Endpoint['methods']['GET']>, 'summary' | 'permission'>

function removed(method: 'GET' | 'PUT' | 'POST', path: Endpoint['path'], summary: string, schemas: Schemas): Endpoint {
  const operation = { summary: `${summary} (removed: returns 404)`, permission: NO_PERMISSION, ...schemas }
  if (method === 'GET') return { path, handler: legacy, methods: { GET: operation } }
  const methods = method === 'PUT' ? { PUT: operation } : { POST: operation }
  return { path, handler: legacy, bodyLimit: SMALL_BODY, methods }
}

const LISTING: Schemas = { parameters: BLOCKING_PARAMS, response: 'LegacyAcl[]', headers: QUERY_HEADERS }

export const LEGACY_TOKEN_ENDPOINTS: readonly Endpoint[] = [
  removed('PUT', '/v1/acl/create', 'Create a legacy token', { body: 'GivenLegacyAcl', response: 'Id' }),
  removed('PUT', '/v1/acl/update', 'Update a legacy token', { body: 'GivenLegacyAcl', response: 'Id' }),
  removed('PUT', '/v1/acl/destroy/{id}', 'Delete a legacy token', { response: 'Boolean' }),
  removed('GET', '/v1/acl/info/{id}', 'Read a legacy token', LISTING),
  removed('PUT', '/v1/acl/clone/{id}', 'Clone a legacy token', { response: 'Id', headers: QUERY_HEADERS }),
  removed('GET', '/v1/acl/list', 'List legacy tokens', LISTING),
]

export const LEGACY_RULE_ENDPOINTS: readonly Endpoint[] = [
  removed('POST', '/v1/acl/rules/translate', 'Translate legacy rules', { body: 'text', response: 'text' }),
  removed('GET', '/v1/acl/rules/translate/{accessor}', 'Translate the rules of a legacy token', { response: 'text' }),
]
