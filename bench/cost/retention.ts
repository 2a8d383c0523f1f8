/** Looks for memory that stays after the client has gone: repeats reads with distinct large keys while memory grows. */
import type { Case } from './cases.ts'
import { TOKENS } from './data.ts'
import { formatBytes, MB } from './findings.ts'
import type { Session } from './session.ts'
import { valueAt, withValueAt } from './value.ts'

/** The agents' `memory_limit_mb`, to which their budgets are relative. */
export const SMALL_MEMORY_LIMIT_MB = 256
/** What all caches together may keep: a quarter of the limit. */
export const RETAINED_BYTES_MAX = (SMALL_MEMORY_LIMIT_MB / 4) * MB

/** Fits the small limit of RPC arguments. */
const KEY_LENGTH = 200_000
const SYNTAX_LENGTH = 1000
/** Growth per repetition below which nothing keeps the keys. */
const KEPT_BYTES_MIN = KEY_LENGTH / 2
const FIRST_REPEATS = 3
const REPEATS_MAX = 200

/** The cases whose text may become the key of a cache or a counter. */
export function isKeyCase({ operation, dimension, content, path, name }: Case): boolean {
  if (operation.writes || dimension !== 'length' || path[0] === 'headers') return false
  return content === undefined || name.endsWith('counted repeats')
}

/** @param cases of one operation */
export async function checkRetention(session: Session, cases: readonly Case[]): Promise<void> {
  const id = `retention ${cases[0]!.operation.id}`
  const isFull = await session.survive(
    () => id,
    async () => {
      const start = await session.liveBytes()
      let kept = 0
      for (let repeats = FIRST_REPEATS; ;) {
        for (let n = 0; n < repeats; n++) await sendKeys(session, cases, n)
        const growth = (await session.liveBytes()).map((bytes, n) => bytes - start[n]!)
        const most = Math.max(...growth)
        const perRepeat = (most - kept) / repeats
        kept = most
        if (kept > RETAINED_BYTES_MAX) {
          const { name } = session.cluster.agents[growth.indexOf(most)]!
          session.report({ kind: 'retained', id, detail: `${formatBytes(kept)} stay on the ${name}` })
          return true
        }
        if (perRepeat < KEPT_BYTES_MIN) return false
        repeats = Math.min(repeats * 3, REPEATS_MAX, Math.ceil((RETAINED_BYTES_MAX * 1.1 - kept) / perRepeat))
      }
    },
  )
  session.reportExceptions(id)
  if (isFull) await session.replaceCluster()
}

/** The parameters that make an agent keep a result. A read of an empty table would block on that index. */
const CACHING = [{ cached: '' }, { index: '1', wait: '1ms' }, { stale: '' }]

async function sendKeys(session: Session, cases: readonly Case[], turn: number): Promise<void> {
  for (const { operation, request, content, token } of cases) {
    let value = request(content === undefined ? KEY_LENGTH : SYNTAX_LENGTH)
    for (const [name, text] of Object.entries(operation.id.startsWith('GET') ? CACHING[turn % CACHING.length]! : {})) {
      if (valueAt(value, ['query', name]) === undefined) value = withValueAt(value, ['query', name], text)
    }
    await session.send(operation.encode(value, TOKENS[token]))
  }
}
