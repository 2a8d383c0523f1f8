/**
 * The request and response schemas of the OpenAPI document. They are derived from the wire codecs
 * (serve/http/openapi/schemas/schema.ts), with one file per API area.
 */
import { ACL_SCHEMAS } from '../schemas/acl.ts'
import { AGENT_SCHEMAS } from '../schemas/agent.ts'
import { CATALOG_SCHEMAS } from '../schemas/catalog.ts'
import { MESH_SCHEMAS } from '../schemas/mesh.ts'
import { OPERATOR_SCHEMAS } from '../schemas/operator.ts'
import { anything, boolean, integer, object, string } from '../schemas/schema.ts'
import { STATE_SCHEMAS } from '../schemas/state.ts'

export const SCHEMAS = {
  Anything: anything,
  Boolean: boolean,
  Text: string,
  Integer: integer,
  Id: object({ ID: string }),
  Features: object({ Features: { type: 'array', items: string } }),
  ...CATALOG_SCHEMAS,
  ...AGENT_SCHEMAS,
  ...STATE_SCHEMAS,
  ...MESH_SCHEMAS,
  ...OPERATOR_SCHEMAS,
  ...ACL_SCHEMAS,
}

export type SchemaName = keyof typeof SCHEMAS
