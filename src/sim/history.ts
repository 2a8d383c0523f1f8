/**
 * A history of client operations on keys, with invocation and completion times. Simulated clients and clients of real
 * processes both record one, for the same checkers (linearizable.ts, stale.ts). Every write uses a unique value, so a
 * value identifies a version.
 */

/** `null` stands for an absent key. */
export type Value = string | null

export type Action =
  | { kind: 'put'; value: string }
  | { kind: 'delete' }
  /** Succeeds only if the key's value is `expected`, or the key is absent for null. */
  | { kind: 'cas'; expected: Value; value: string }
  | { kind: 'delete-cas'; expected: Value }
  | { kind: 'lock'; session: string; value: string }
  | { kind: 'unlock'; session: string; value: string }
  | { kind: 'get' }
  /** Not a client operation: the effect of a snapshot restore on this key. */
  | { kind: 'reset'; value: Value; session: string }

export interface Seen {
  value: Value
  /** The session that holds the lock, or "". */
  session: string
}

/** Converts a stored value to a string. */
export function textOf(bytes: Uint8Array | null): string {
  return bytes === null ? '' : String.fromCharCode(...bytes)
}

/** For a write, whether it succeeded. For a read, what it saw. */
export type OperationResult = boolean | Seen

export interface Operation {
  /** The client's name. Each client has one operation in flight at a time. */
  client: string
  key: string
  action: Action
  /** All times are from one clock, in any unit. */
  invokedAt: number
  /** Infinity if there was no response, or an error that leaves the outcome unknown. */
  completedAt: number
  /** Undefined if the outcome is unknown. */
  result: OperationResult | undefined
}

/** A read of one server's local state, which may be stale. */
export interface StaleRead {
  /** Identifies the server and its incarnation. */
  server: string
  key: string
  value: Value
  /** Sequence number, in the order in which the server responded. */
  at: number
}

/** The KV state at some point. Keys that are not in it were absent. */
export type KvState = ReadonlyMap<string, Seen>

/** A snapshot restore, with times as for an operation. */
export interface Restore {
  past: KvState
  invokedAt: number
  completedAt: number
  /** Undefined if the outcome is unknown. */
  done: true | undefined
}

export class History {
  readonly operations: Operation[] = []
  readonly restores: Restore[] = []
  readonly staleReads: StaleRead[] = []

  /** All operations, plus one reset per key for each restore. */
  all(): Operation[] {
    const keys = new Set(this.operations.map(({ key }) => key))
    const resets = this.restores.flatMap(({ past, invokedAt, completedAt, done }) =>
      [...keys].map((key): Operation => {
        const { value, session } = past.get(key) ?? { value: null, session: '' }
        return {
          client: 'restore',
          key,
          action: { kind: 'reset', value, session },
          invokedAt,
          completedAt,
          result: done,
        }
      }),
    )
    return [...this.operations, ...resets]
  }

  /** Records an invocation. Its outcome stays unknown unless the returned handle completes or discards it. */
  begin(client: string, key: string, action: Action, now: number): Pending {
    const operation: Operation = {
      client,
      key,
      action,
      invokedAt: now,
      completedAt: Number.POSITIVE_INFINITY,
      result: undefined,
    }
    this.operations.push(operation)
    return {
      complete: (answer, at) => {
        operation.completedAt = at
        operation.result = answer
      },
      /** The operation definitely had no effect. */
      discard: () => {
        const place = this.operations.lastIndexOf(operation)
        if (place >= 0) this.operations.splice(place, 1)
      },
    }
  }
}

export interface Pending {
  complete(answer: OperationResult, at: number): void
  discard(): void
}

export function describe({ client, key, action, invokedAt, completedAt, result }: Operation): string {
  const { kind, ...rest } = action
  const what = Object.entries(rest)
    .map(([name, value]) => ` ${name}=${String(value)}`)
    .join('')
  const seen =
    result === undefined ? '?' : typeof result === 'boolean' ? String(result) : `${result.value}/${result.session}`
  return `${invokedAt.toFixed(3)}..${completedAt.toFixed(3)} ${client} ${kind} ${key}${what} -> ${seen}`
}
