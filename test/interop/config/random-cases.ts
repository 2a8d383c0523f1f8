/**
 * Generates random configurations from the table of keys. Each sets a few keys to valid, mistyped or unusual values, as
 * JSON or HCL, in one or two files. The seed determines the result.
 */

import type { Shape, StructShape } from '../../../src/agent/config/input/shapes.ts'
import { CONFIG_SHAPE, KEYS } from '../../../src/agent/config/keys.ts'
import { seededRandom } from '../../../src/base/random.ts'
import type { ConfigCase } from './cases.ts'

type Value = string | number | boolean | Value[] | { [key: string]: Value }

/**
 * Excluded keys: those of Proconsul or Consul Enterprise, those only for Consul's tests, security settings and
 * addresses that depend on the machine, some that Consul validates only at startup, and some that it no longer accepts.
 */
const EXCLUDED = new Set(
  `proconsul acl_datacenter acl verify_incoming verify_incoming_rpc verify_incoming_https encrypt log_level node_id segments
  config_entries auto_config advertise_addr advertise_addr_wan advertise_addr_ipv4 advertise_addr_ipv6 advertise_addr_wan_ipv4
  advertise_addr_wan_ipv6 bind_addr serf_lan serf_wan client_addr addresses tls_cipher_suites connect snapshot_agent
  data_dir datacenter recursors raft_protocol acl_disabled_ttl
  verify_outgoing verify_server_hostname auto_encrypt tls audit`
    .trim()
    .split(/\s+/),
)
/** Keys of later versions, which Consul 1.16.4 rejects. */
const LATER_NAMES = new Set(
  `disable_per_tenancy_usage_metrics raft_prevote_disabled federation_state_anti_entropy_sync_interval tls_ecdh_curves
  enable_xds_load_balancing grpc_max_conns_per_client http_max_request_body_size disable_kv_key_validation
  read_header_timeout read_timeout write_timeout idle_timeout virtual_ip_cidr_v4 virtual_ip_cidr_v6`.split(/\s+/),
)
const LATER =
  /^(default_intention_policy|feature_gates|telemetry\.certificate)$|^services?\.(.*\.)?(ports|locality|conditional_tags)$/
const TEXTS = ['a', '', '10s', '5', '0x1', 'true', 'é "q"', '/x/']
const NUMBERS = [0, 1, 2, 7, -1, 70_000, 2.5]

export function generateCases(count: number, seed: number): ConfigCase[] {
  const random = seededRandom(seed)
  const pick = <T>(list: readonly T[]): T => list[random.int(list.length)] as T
  const chance = (of: number) => random.int(of) === 0

  function value(shape: Shape, path: string, depth: number): Value {
    if (chance(12)) return pick<Value>([...TEXTS, ...NUMBERS, true, [], {}, ['a'], [1], { a: 'b' }])
    switch (shape) {
      case 'string':
        return pick(TEXTS)
      case 'bool':
        return chance(2)
      case 'int':
      case 'uint':
      case 'uint32':
      case 'uint64':
      case 'float':
        return pick(NUMBERS)
      case 'object':
        return { a: pick<Value>([1, 'x', true, ['y', 'z']]) }
      default:
        break
    }
    if (shape.kind === 'list') return Array.from({ length: random.int(3) }, () => value(shape.of, path, depth + 1))
    if (shape.kind === 'map') return { [pick(['a', 'b'])]: value(shape.of, path, depth + 1) }
    return section(shape, path, depth + 1)
  }

  function section(shape: StructShape, path: string, depth: number): { [key: string]: Value } {
    const at = (name: string) => (path === '' ? name : `${path}.${name}`)
    // Sorted, so that the recorded cases do not depend on the order of the declarations.
    const names = [...shape.fields.keys()].sort().filter((name) => {
      if (LATER.test(at(name)) || LATER_NAMES.has(name)) return false
      return KEYS.get(at(name))?.inactive !== 'internal' && !(path === '' && EXCLUDED.has(name)) && depth < 4
    })
    const out: { [key: string]: Value } = {}
    const size = 1 + random.int(3)
    for (let i = 0; i < size && names.length > 0; i++) {
      const name = pick(names)
      const of = shape.fields.get(name)
      if (of !== undefined) out[name] = value(of, at(name), depth)
    }
    if (chance(20)) out.bogus = 1
    return out
  }

  return Array.from({ length: count }, () => {
    const files: Record<string, string> = { '0.json': '{"data_dir": "/nowhere/at/all", "bind_addr": "127.0.0.1"}' }
    const size = 1 + random.int(2)
    for (let i = 1; i <= size; i++) {
      const config = section(CONFIG_SHAPE, '', 0)
      if (chance(2)) files[`${i}.json`] = JSON.stringify(config)
      else
        files[`${i}.hcl`] = Object.entries(config)
          .map(([key, item]) => `${key} = ${hclOf(item)}\n`)
          .join('')
    }
    return { files }
  })
}

function hclOf(value: Value): string {
  if (Array.isArray(value)) return `[${value.map(hclOf).join(', ')}]`
  if (typeof value !== 'object') return JSON.stringify(value)
  return `{\n${Object.entries(value)
    .map(([key, item]) => `${key} = ${hclOf(item)}\n`)
    .join('')}}`
}
