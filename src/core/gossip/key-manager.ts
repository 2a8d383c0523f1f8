/**
 * Pool-wide keyring operations: sends one of Serf's key queries and aggregates the responses, with Serf's error
 * messages. Members handle the queries in queries.ts and keyring.ts. Source: docs/internals/serf.md.
 */
import { decodeBase64 } from '../../base/text/base64.ts'
import type { GossipCodec } from './messages.ts'
import type { Queries } from './queries.ts'

export type KeyOperation = 'install' | 'use' | 'remove' | 'list'

const QUERIES: Record<KeyOperation, string> = {
  install: '_serf_install-key',
  use: '_serf_use-key',
  remove: '_serf_remove-key',
  list: '_serf_list-keys',
}

export interface KeyRequestParams {
  operation: KeyOperation
  /** Base64-encoded; "" for `list`. */
  key: string
  /** Number of other members through which each response is also relayed. */
  relayFactor: number
}

/** The aggregated responses. */
export interface KeyOutcome {
  /** Errors and warnings by member name. */
  messages: Record<string, string>
  /** Number of members that have each base64-encoded key. */
  keys: Record<string, number>
  /** Number of members that use each key as primary. */
  primaryKeys: Record<string, number>
  /** Number of members queried. */
  nodes: number
  /** Why the operation did not succeed on all members, or "". */
  error: string
}

export interface KeyManagerOptions {
  queries: Queries
  codec: GossipCodec
  /** Number of alive or suspect members, including this node. */
  nodes(): number
  warn(message: string): void
}

export class KeyManager {
  readonly #options: KeyManagerOptions

  constructor(options: KeyManagerOptions) {
    this.#options = options
  }

  /** @param done called once, when all members have responded or the query times out */
  request({ operation, key, relayFactor }: KeyRequestParams, done: (outcome: KeyOutcome) => void): void {
    const { codec, nodes, queries } = this.#options
    const outcome: KeyOutcome = { messages: {}, keys: {}, primaryKeys: {}, nodes: 0, error: '' }
    const decoded = decodeBase64(key)
    if (!decoded.ok) {
      done({ ...outcome, error: decoded.problem })
      return
    }
    outcome.nodes = nodes()
    let responses = 0
    let failures = 0
    let finished = false
    const finish = () => {
      if (finished) return
      finished = true
      if (failures > 0) outcome.error = `${failures}/${outcome.nodes} nodes reported failure`
      else if (responses !== outcome.nodes) outcome.error = `${responses}/${outcome.nodes} nodes reported success`
      done(outcome)
    }
    const payload = codec.encodeSerf({ type: 'keyRequest', Key: decoded.bytes })
    const error = queries.send(
      { name: QUERIES[operation], payload, relayFactor, needsAll: true },
      {
        ack: () => {},
        response: (from, response) => {
          if (finished) return
          responses += 1
          if (!this.#add(outcome, from, response)) failures += 1
          if (responses === outcome.nodes) finish()
        },
        done: finish,
      },
    )
    if (error !== '') done({ ...outcome, nodes: 0, error })
  }

  /** @returns whether the member reported success */
  #add(outcome: KeyOutcome, from: string, payload: Uint8Array | null): boolean {
    const { codec, warn } = this.#options
    try {
      const response = codec.decodeSerf(payload ?? new Uint8Array(0))
      if (response.type !== 'keyResponse') throw new Error(response.type)
      if (response.Message !== '' || !response.Result) outcome.messages[from] = response.Message
      if (response.Message !== '' && response.Result) warn(`serf: ${response.Message}`)
      for (const key of response.Keys ?? []) outcome.keys[key] = (outcome.keys[key] ?? 0) + 1
      outcome.primaryKeys[response.PrimaryKey] = (outcome.primaryKeys[response.PrimaryKey] ?? 0) + 1
      return response.Result
    } catch {
      outcome.messages[from] = `Failed to decode key query response: [${[...(payload ?? [])].join(' ')}]`
      return false
    }
  }
}
