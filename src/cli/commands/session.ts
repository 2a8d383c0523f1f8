/** `consul session`: shows who holds which lock, and frees it. Consul lacks it. */
import { decodeSlots, LOCK_KEY, SEMAPHORE_FLAGS } from '../../api/coordination/lock-format.ts'
import { ApiError, type Consul, type KVPair, type Session } from '../../api/index.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { isHolderList } from '../../model/kv/semaphore.ts'
import { withAgent } from '../client.ts'
import { command, fail, group, type Io } from '../command.ts'
import { FORMAT, formatProblem, stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { listed, printColumns, printJson } from '../terminal.ts'

const FULL_ID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i
const ONE_ID = 'Must specify the ID of one session, after the options. "consul session list" shows the IDs.'

interface Holder extends Session {
  /** The keys that it holds; null if the token may not list keys. */
  Locks: string[] | null
}

const session = group(
  'consul session <subcommand> [options] [args]',
  `Shows which sessions hold which locks, and frees a lock by destroying its session.

    $ consul session list -prefix=jobs/
    $ consul session read adf4238a
    $ consul session destroy adf4238a`,
)

const list = command({
  usage: 'consul session list [options]',
  about: `Lists the sessions, each with the keys that it has locked, and its lock delay: for that long after the session has ended, nobody can lock those keys. It shows what the token may read, which takes session:read and key:read. To find the locks it reads all keys, so give -prefix if the store is large.

    $ consul session list
    $ consul session list -prefix=service/db/`,
  flags: [
    ...HTTP_FLAGS,
    FORMAT,
    stringFlag('node', 'List only the sessions of this node.'),
    stringFlag('prefix', 'List only the locks on keys with this prefix, and the sessions that hold them.'),
  ],
  async run(io, flags, args) {
    const { node, prefix, stale } = flags
    const problem = formatProblem(flags.format)
    if (problem !== undefined) return fail(io, problem)
    if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
    // An unset shell variable must not widen the selection.
    if (node === '' || prefix === '') return fail(io, '-node and -prefix need a value')
    return withAgent(io, flags, 'Error listing the sessions', async (consul, filtering) => {
      const { value } = await (node ? consul.session.node(node, { stale }) : consul.session.list({ stale }))
      if (value.length === 0 && (await filtering.isHidden())) return 1
      const all = await withLocks(io, consul, value, flags)
      const holders = prefix ? all.filter(({ Locks }) => Locks?.length) : all
      if (flags.format === 'json') printJson(io, holders)
      else if (holders.length === 0) io.err('No sessions match the given query.')
      else printColumns(io, [['ID', 'Node', 'Name', 'TTL', 'Locks', 'Lock Delay']].concat(holders.map(rowOf)))
      return 0
    })
  },
})

const read = command({
  usage: 'consul session read [options] ID',
  about:
    'Shows a session: its node, what ends it, and the keys that it has locked. A unique prefix of the ID is accepted. It requires session:read, and key:read for the locks.',
  flags: [...HTTP_FLAGS, FORMAT, stringFlag('prefix', 'Look for its locks only among the keys with this prefix.')],
  async run(io, flags, args) {
    const [id] = args
    const problem = formatProblem(flags.format)
    if (problem !== undefined) return fail(io, problem)
    if (!id || args.length > 1) return fail(io, ONE_ID)
    return withAgent(io, flags, 'Error reading the session', async (consul) => {
      const found = await findSession(consul, id, flags.stale)
      if (found === undefined) throw noSession(id)
      const [holder] = await withLocks(io, consul, [found], flags)
      if (flags.format === 'json') printJson(io, holder)
      else printColumns(io, detailsOf(holder!))
      return 0
    })
  },
})

const destroy = command({
  usage: 'consul session destroy [options] ID',
  about: `Destroys a session, which frees its locks, or deletes their keys if its behavior is "delete". Others can take the locks after the session's lock delay. This does not stop the holder: it must notice the loss itself, as "consul lock" does.

A unique prefix of the ID is accepted. It requires session:write on the session's node.`,
  flags: [...HTTP_FLAGS, FORMAT],
  async run(io, flags, args) {
    const [id] = args
    const problem = formatProblem(flags.format)
    if (problem !== undefined) return fail(io, problem)
    if (!id || args.length > 1) return fail(io, ONE_ID)
    return withAgent(io, flags, 'Error destroying the session', async (consul) => {
      const found = await findSession(consul, id, false)
      // For a session that the token may not read, the servers' refusal names the missing permission.
      if (found !== undefined || FULL_ID.test(id)) await consul.session.destroy(found?.ID ?? id)
      if (found === undefined) throw noSession(id)
      const when = found.LockDelay > 0 ? `in ${formatGoDuration(found.LockDelay)}` : 'now'
      if (flags.format === 'json') printJson(io, found)
      else io.out(listed(io, `Destroyed session ${found.ID} of node ${found.Node}. Its locks can be taken ${when}.`))
      return 0
    })
  },
})

export const commands = { session, 'session destroy': destroy, 'session list': list, 'session read': read }

const noSession = (id: string) => new Error(`no session has the ID ${quoteGo(id)}. It may have ended already.`)

async function findSession({ session }: Consul, id: string, stale: boolean | undefined): Promise<Session | undefined> {
  if (FULL_ID.test(id)) return (await session.info(id, { stale })).value ?? undefined
  const found = (await session.list({ stale })).value.filter(({ ID }) => ID.startsWith(id.toLowerCase()))
  if (found.length > 1) throw new Error(`${found.length} sessions have an ID that starts with ${quoteGo(id)}`)
  return found[0]
}

/** The API cannot list the keys of a session, so this scans the store. */
async function withLocks(
  io: Io,
  { kv }: Consul,
  sessions: readonly Session[],
  { prefix = '', stale }: { prefix?: string; stale?: boolean },
): Promise<Holder[]> {
  if (sessions.length === 0) return []
  const locks = new Map(sessions.map(({ ID }): [string, string[]] => [ID, []]))
  /** By the key of a semaphore's holder list, which sorts before those of its contenders. */
  const semaphores = new Map<string, Record<string, boolean> | undefined>()
  try {
    for await (const pair of kv.scan(prefix.replace(/^\//, ''), { stale })) {
      const { Key, Flags, Session } = pair
      if (isHolderList(pair)) semaphores.set(Key, holdersOf(pair))
      if (!Session) continue
      // A contender locks a key of its own while it still waits for a slot.
      const folder = Key.slice(0, Key.lastIndexOf('/') + 1)
      const holders = Flags === SEMAPHORE_FLAGS ? semaphores.get(folder + LOCK_KEY) : undefined
      if (holders === undefined || holders[Session]) locks.get(Session)?.push(Key)
    }
  } catch (error) {
    if (prefix !== '' || !(error instanceof ApiError) || error.status !== 403) throw error
    io.err(listed(io, `Warning: the locks are unknown. ${error.body.trim()}. Try -prefix.`))
    return sessions.map((each) => ({ ...each, Locks: null }))
  }
  return sessions.map((each) => ({ ...each, Locks: locks.get(each.ID)! }))
}

/** @returns undefined if someone has overwritten the list with other text */
function holdersOf(list: KVPair): Record<string, boolean> | undefined {
  try {
    return decodeSlots(list, 0).Holders
  } catch {
    return undefined
  }
}

const locksOf = ({ Locks }: Holder) => Locks?.join(', ') ?? 'unknown'

function rowOf(holder: Holder): string[] {
  const { ID, Node, Name, TTL, LockDelay } = holder
  return [ID, Node, Name, TTL, locksOf(holder), formatGoDuration(LockDelay)].map((cell) => cell || '-')
}

function detailsOf(holder: Holder): string[][] {
  const { ID, Name, Node, TTL, LockDelay, Behavior, NodeChecks, ServiceChecks, Checks } = holder
  const checks = new Set([NodeChecks ?? [], Checks ?? [], (ServiceChecks ?? []).map((check) => check.ID)].flat())
  const fields = { ID, Name, Node, TTL, Checks: [...checks].join(', '), Behavior }
  return Object.entries({ ...fields, 'Lock Delay': formatGoDuration(LockDelay), Locks: locksOf(holder) }).map(
    ([name, value]) => [`${name}:`, value || '-'],
  )
}
