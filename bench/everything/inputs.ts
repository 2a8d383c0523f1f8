/** Draws the values of a row's `{names}`. They depend on the seed and the row alone, and both products get the same. */
import { crc32 } from 'node:zlib'
import { type Random, seededRandom } from '../../src/base/random.ts'
import {
  addressOf,
  countsOf,
  type Ids,
  INSTANCES_PER_SERVICE,
  KEYS_PER_FOLDER,
  keyOf,
  LOCATED_NODES,
  MESH_SERVICES,
  range,
  SERVICES_PER_NODE,
  VALUE_BYTES,
} from './data.ts'

/** A row repeats so many subjects in turn, as an application does. */
const SUBJECTS = 4

export type Inputs = Record<string, string | number>

let serial = 0

/** @returns a function that draws the inputs of the next sample */
export function inputsOf(row: string, seed: number, size: number, ids: Ids): () => Inputs {
  const random = seededRandom(crc32(row, seed))
  const counts = countsOf(size)
  const subjects = range(SUBJECTS).map(() => subject(random, counts, ids))
  let drawn = 0
  return () => {
    const fresh = `new-${String(++serial).padStart(7, '0')}`
    const value = `value-${fresh}`.padEnd(VALUE_BYTES, '.')
    return {
      ...subjects[drawn++ % SUBJECTS],
      // No other sample has these.
      fresh,
      value,
      value64: btoa(value),
      gossipKey: Buffer.from(random.bytes(32)).toString('base64'),
      // Differs from the previous sample's.
      number: 100 + (serial % 100),
      // Drawn from all of the data, and so seldom repeated.
      anyService: `svc-${random.int(counts.services)}`,
      anyKey: keyOf(random.int(counts.folders), random.int(KEYS_PER_FOLDER)),
    }
  }
}

/** The node has an instance of the service, and an intention allows the source to connect to it. */
function subject(random: Random, counts: ReturnType<typeof countsOf>, ids: Ids): Inputs {
  const service = random.int(counts.configured)
  const node = Math.floor((service + random.int(INSTANCES_PER_SERVICE) * counts.services) / SERVICES_PER_NODE)
  const octets = addressOf(node).split('.')
  const [folder, object, mesh] = [random.int(counts.folders), random.int(counts.objects), random.int(MESH_SERVICES)]
  return {
    service: `svc-${service}`,
    source: `svc-${(service + 1) % counts.services}`,
    node: `node-${node}`,
    rack: `rack-${node % 10}`,
    address: addressOf(node),
    hexAddress: Buffer.from(octets.map(Number)).toString('hex'),
    reverseAddress: octets.toReversed().join('.'),
    meshService: `svc-${mesh}`,
    meshNode: `node-${mesh}`,
    locatedNode: `node-${random.int(LOCATED_NODES)}`,
    folder: `app/folder-${folder}/`,
    key: keyOf(folder, random.int(KEYS_PER_FOLDER)),
    local: `local-${object}`,
    policy: `policy-${object}`,
    policyId: ids.policies[object]!,
    role: `role-${object}`,
    roleId: ids.roles[object]!,
    accessor: ids.tokens[random.int(counts.tokens)]!,
    session: ids.sessions[object]!,
    sessionNode: `node-${object}`,
    query: `query-${object}`,
    queryId: ids.queries[object]!,
    queryService: `svc-${object}`,
    bindingRule: ids.bindingRule,
    intention: ids.intention,
  }
}
