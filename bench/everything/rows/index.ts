/** All rows, in the order in which they run. unmeasured.ts has the operations without one. */
import type { Row } from '../row.ts'
import { ACL_ROWS } from './acl.ts'
import { AGENT_ROWS } from './agent.ts'
import { CATALOG_ROWS } from './catalog.ts'
import { DNS_ROWS } from './dns.ts'
import { KV_ROWS } from './kv.ts'
import { MESH_ROWS } from './mesh.ts'
import { OPERATOR_ROWS } from './operator.ts'
import { SITES_ROWS } from './sites.ts'

export const ROWS: Row[] = [
  KV_ROWS,
  CATALOG_ROWS,
  DNS_ROWS,
  AGENT_ROWS,
  ACL_ROWS,
  MESH_ROWS,
  SITES_ROWS,
  OPERATOR_ROWS,
].flat()

/** They pass through the code that most rows share: HTTP, DNS, RPC, ACLs and Raft. */
export const COMMON_ROWS: Row[] = [
  'GET /v1/kv/{key}',
  'PUT /v1/kv/{key}',
  'GET /v1/health/node/{node}',
  'DNS A {node}.node.consul',
].map((name) => ROWS.find((row) => row.name === name)!)
