/** Shows the progress of a long command, if stderr is a terminal. */
import type { Io } from './command.ts'

/** Also the delay of the first update, so that a quick command shows none. */
const UPDATE_MS = 300

/** @param describe returns the current state, in at most 60 characters */
export async function withProgress<T>(io: Io, describe: () => string, work: () => Promise<T>): Promise<T> {
  const { status } = io
  if (status === undefined) return work()
  const start = performance.now()
  const update = () => status(`${describe()} (${Math.floor((performance.now() - start) / 1000)}s)`)
  const timer = setInterval(update, UPDATE_MS)
  try {
    return await work()
  } finally {
    clearInterval(timer)
    status('')
  }
}

export async function* counting(
  chunks: AsyncIterable<Uint8Array>,
  onBytes: (total: number) => void,
): AsyncGenerator<Uint8Array> {
  let total = 0
  for await (const chunk of chunks) {
    total += chunk.length
    onBytes(total)
    yield chunk
  }
}
