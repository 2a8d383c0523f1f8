/**
 * Determines the node ID: the configured one, else the persisted one, else a new one, which is then persisted. A new ID
 * is random, or derived from the machine ID if `disable_host_node_id` is false. Source: agent/nodeid.go.
 */

import { createHash } from 'node:crypto'
import { formatUuid, uuid } from '../../base/random.ts'
import { decodeByMark, isBlank } from '../../base/text/file-text.ts'
import { lookalikeRemedy } from '../../base/text/lookalikes.ts'
import type { Disk, Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import type { RuntimeConfig } from '../config/runtime.ts'

const NODE_ID_FILE = 'node-id'
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/
const RESTORE_SERVER_ID =
  'write this server\'s ID into it, as "consul operator raft list-peers" shows it, or set node_id to that ID'

/** @throws ConsulError if the persisted ID is invalid, or a server's is empty */
export async function findNodeId(
  config: Pick<RuntimeConfig, 'nodeId' | 'dataDir' | 'disableHostNodeId' | 'server'>,
  host: Pick<Host, 'random' | 'machineId' | 'log'>,
  disk: Pick<Disk, 'readFile' | 'writeFile'>,
): Promise<string> {
  const stored = await disk.readFile(NODE_ID_FILE)
  if (config.nodeId === '' && stored !== undefined) {
    const id = decodeByMark(stored).trim().toLowerCase()
    if (UUID.test(id)) return id
    const file = `${NODE_ID_FILE} in ${config.dataDir}`
    if (!isBlank(stored))
      throw new ConsulError('refused', `${file} does not hold a node id: ${id}${lookalikeRemedy(/\0/.exec(id)?.[0])}`)
    // A server's ID is its identity in Raft. With a new one, it would no longer count toward the quorum.
    if (config.server) throw new ConsulError('refused', `${file} is empty: ${RESTORE_SERVER_ID}`)
    host.log.warn('the node ID file is empty, generating a new ID', { file })
  }
  const id = config.nodeId === '' ? newNodeId(config.disableHostNodeId, host) : config.nodeId
  await disk.writeFile(NODE_ID_FILE, Buffer.from(`${id}\n`))
  return id
}

function newNodeId(random: boolean, host: Pick<Host, 'random' | 'machineId' | 'log'>): string {
  if (random) return uuid(host.random)
  const machine = host.machineId()
  if (machine === undefined) {
    host.log.debug("Couldn't get a unique ID from the host")
    return uuid(host.random)
  }
  // Hash the machine ID, because similar machines have similar IDs.
  const id = formatUuid(createHash('sha512').update(machine).digest().subarray(0, 16))
  host.log.debug('Using unique ID from host as node ID', { id })
  return id
}
