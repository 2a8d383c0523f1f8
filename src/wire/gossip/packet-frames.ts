/** Gossip packets on a connection through mesh gateways: each has a 32-bit big-endian length prefix. */
import { GossipError } from './structs.ts'

const PREFIX_BYTES = 4
/** No UDP packet is larger. */
export const PACKET_BYTES_MAX = 65_536

export function framePacket(packet: Uint8Array): Uint8Array {
  const frame = new Uint8Array(PREFIX_BYTES + packet.length)
  new DataView(frame.buffer).setUint32(0, packet.length)
  frame.set(packet, PREFIX_BYTES)
  return frame
}

export class PacketFrameReader {
  readonly #prefix = new Uint8Array(PREFIX_BYTES)
  /** The prefix or packet that is being filled. */
  #part = this.#prefix
  #filled = 0

  /**
   * @returns the packets that this chunk completes
   * @throws GossipError for an empty or oversized packet
   */
  feed(chunk: Uint8Array): Uint8Array[] {
    const packets: Uint8Array[] = []
    for (let at = 0; at < chunk.length;) {
      const taken = chunk.subarray(at, at + this.#part.length - this.#filled)
      this.#part.set(taken, this.#filled)
      this.#filled += taken.length
      at += taken.length
      if (this.#filled < this.#part.length) break
      if (this.#part === this.#prefix) this.#part = new Uint8Array(this.#packetLength())
      else {
        packets.push(this.#part)
        this.#part = this.#prefix
      }
      this.#filled = 0
    }
    return packets
  }

  #packetLength(): number {
    const length = new DataView(this.#prefix.buffer).getUint32(0)
    if (length > 0 && length <= PACKET_BYTES_MAX) return length
    throw new GossipError(`packet size ${length} is not between 1 and ${PACKET_BYTES_MAX}`)
  }
}
