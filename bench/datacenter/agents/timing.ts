/** The intervals of Consul's client agent that grow with the datacenter. */

export const jitter = (ms: number) => Math.random() * ms

/** 1 up to `from` members, and one more for each doubling beyond. */
export function logScale(members: number, from: number): number {
  return members <= from ? 1 : Math.ceil(Math.log2(members / from)) + 1
}

/** Calls `work` forever, with a new delay after each call. */
export function repeat(delayMs: () => number, work: () => unknown): void {
  setTimeout(async () => {
    await work()
    repeat(delayMs, work)
  }, delayMs())
}
