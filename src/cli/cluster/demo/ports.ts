/** Chooses the demo's ports on 127.0.0.1, so that it runs beside other agents and other demos. */
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import { messageOf } from '../../../base/message-of.ts'

export const LOOPBACK = '127.0.0.1'

/** Below the ephemeral range, where an outgoing connection could take the port of an agent that is restarting. */
const FIRST_PORT = 10_400
const PORTS_PER_BLOCK = 50
const BLOCKS = 16

export interface PortPicker {
  /** Returns `preferred` if it is free, and otherwise another free port. */
  pick(preferred?: number): Promise<number>
  close(): void
}

/**
 * A port that is free now may be chosen by another demo before an agent binds it. So each demo locks a block of ports
 * by listening on its first one, and only the owner of the first block may use the preferred ports.
 */
export async function openPortPicker(usesPreferred: boolean): Promise<PortPicker> {
  const { lock, first } = await lockBlock(usesPreferred ? 0 : 1)
  let next = first + 1
  return {
    async pick(preferred) {
      if (preferred !== undefined && first === FIRST_PORT && (await isFree(preferred))) return preferred
      while (next < first + PORTS_PER_BLOCK) {
        const port = next++
        if (await isFree(port)) return port
      }
      throw new Error(`too few ports from ${first} to ${next - 1} are free on ${LOOPBACK}`)
    },
    close: () => void lock.close(),
  }
}

async function lockBlock(from: number): Promise<{ lock: Server; first: number }> {
  let failure: unknown
  for (let block = from; block < BLOCKS; block++) {
    const first = FIRST_PORT + block * PORTS_PER_BLOCK
    const lock = createServer((socket) => socket.destroy())
    try {
      await once(lock.listen(first, LOOPBACK), 'listening')
      return { lock, first }
    } catch (error) {
      failure = error
    }
  }
  throw new Error(`cannot listen on ${LOOPBACK}: ${messageOf(failure)}`)
}

/** Checks TCP and UDP, since gossip and DNS need both. */
async function isFree(port: number): Promise<boolean> {
  const [server, socket] = [createServer((accepted) => accepted.destroy()), createSocket('udp4')]
  try {
    await once(server.listen(port, LOOPBACK), 'listening')
    await once(socket.bind(port, LOOPBACK), 'listening')
    return true
  } catch {
    return false
  } finally {
    server.close()
    socket.close()
  }
}
