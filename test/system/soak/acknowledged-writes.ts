/**
 * Tracks acknowledged writes. Each write puts the next sequence number into a ring of keys, so the state stays bounded.
 * A key may hold a later number than the acknowledged one, from a write whose outcome is unknown, but never an earlier
 * one.
 */

export const LEDGER_PREFIX = 'soak/ledger/'
/** Many times the writes between two checkpoints, so each write is verified before its key is reused. */
const RING_SIZE = 4096

export class Ledger {
  acknowledgedCount = 0
  private sequence = 0
  private readonly acknowledged = new Map<string, number>()

  /** @param put resolves only if the write was acknowledged */
  async write(put: (key: string, value: string) => Promise<void>): Promise<void> {
    const value = this.sequence++
    const key = `${LEDGER_PREFIX}${value % RING_SIZE}`
    await put(key, String(value))
    this.acknowledged.set(key, value)
    this.acknowledgedCount += 1
  }

  /** @param entries a server's keys under the prefix, as the API returns them @returns the writes that it lacks */
  missingFrom(entries: { Key: string; Value: string }[]): string[] {
    const stored = new Map(entries.map(({ Key, Value }) => [Key, Number(atob(Value))]))
    return [...this.acknowledged]
      .filter(([key, value]) => !((stored.get(key) ?? -1) >= value))
      .map(([key, value]) => `${key}: acknowledged ${value}, found ${stored.get(key) ?? 'no key'}`)
  }
}
