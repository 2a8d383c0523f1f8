/** The gossip that waits to be sent to the real agents. As in memberlist, new messages go before repetitions. */
import { LAN } from '../../../src/core/gossip/config.ts'

const TRANSMISSIONS = 3
/** For the packet's headers, checksum and encryption. */
const PACKET_OVERHEAD_BYTES = 40
const PART_OVERHEAD_BYTES = 2

export class BroadcastQueue {
  /** By the number of times that they were sent, and then by subject. */
  readonly #rounds = Array.from({ length: TRANSMISSIONS }, () => new Map<string, Uint8Array>())

  /** Replaces an earlier message with the same subject. */
  add(subject: string, message: Uint8Array): void {
    for (const round of this.#rounds) round.delete(subject)
    this.#rounds[0]!.set(subject, message)
  }

  /** @returns the messages of one packet */
  take(): Uint8Array[] {
    const taken: [round: number, subject: string, message: Uint8Array][] = []
    let bytes = PACKET_OVERHEAD_BYTES
    for (const [round, messages] of this.#rounds.entries()) {
      for (const [subject, message] of messages) {
        bytes += PART_OVERHEAD_BYTES + message.length
        if (bytes > LAN.udpBytesMax) break
        messages.delete(subject)
        taken.push([round, subject, message])
      }
    }
    for (const [round, subject, message] of taken) this.#rounds[round + 1]?.set(subject, message)
    return taken.map(([, , message]) => message)
  }
}
