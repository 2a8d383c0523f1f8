/**
 * The operational errors that callers distinguish. RPC transmits an error only as text, so this table is the single
 * place that maps a code to its exact wire text and HTTP status (docs/internals/rpc.md).
 */
import { brand } from '../base/brand.ts'
import { UNCONFIRMED_TEXT } from './kv/unconfirmed.ts'

export const ERRORS = {
  /**
   * Ends a read that may guard a lock, with a status that the Go client does not retry. It comes first, because its
   * message may quote another error.
   */
  unconfirmed: { text: UNCONFIRMED_TEXT, status: 503 },
  'no-leader': { text: 'No cluster leader', status: 500 },
  /**
   * The datacenter is known, but no server responds. Must precede the next entry, because this text contains that one
   * and `errorFromText` takes the first match.
   */
  'datacenter-unreachable': {
    text: 'Remote DC has no server currently reachable: No path to datacenter',
    status: 500,
  },
  'no-path-to-datacenter': { text: 'No path to datacenter', status: 500 },
  'no-servers': { text: 'No known Consul servers', status: 500 },
  'permission-denied': { text: 'Permission denied', status: 403 },
  'acl-not-found': { text: 'ACL not found', status: 403 },
  'acl-disabled': { text: 'ACL support disabled', status: 401 },
  'acl-bootstrapped': { text: 'ACL bootstrap no longer allowed', status: 403 },
  /** The object of a conditional ACL write has another index. */
  'acl-conflict': { text: 'ACL check-and-set failed', status: 409 },
  'not-ready-for-consistent-reads': { text: 'Not ready to serve consistent reads', status: 500 },
  'rate-limited': { text: 'RPC rate limit exceeded', status: 429 },
  /**
   * A server's rate limit rejected the request before processing. After `retry-elsewhere` another server may accept it;
   * after `retry-later` only the leader can.
   */
  'retry-elsewhere': { text: 'rate limit exceeded, try again later or against a different server', status: 429 },
  'retry-later': {
    text: 'rate limit exceeded for operation that can only be performed by the leader, try again later',
    status: 503,
  },
  /** A read of the KV history names an index that the server has not applied. */
  'future-index': { text: 'the index is in the future', status: 400 },
  /** A write to a replicated prefix in a secondary datacenter. Clients would parse a transaction's 409 as JSON. */
  'read-only-copy': { text: 'is a read-only copy from the primary datacenter', status: 400 },
  'prefix-overlap': { text: 'overlaps the replicated prefix', status: 409 },
  'query-not-found': { text: 'Query not found', status: 404 },
  /** Leadership was lost during the write, so its outcome is unknown. */
  'leadership-lost': { text: 'leadership lost while committing log', status: 500 },
  'not-leader': { text: 'node is not the leader', status: 500 },
  'disk-full': { text: 'the log cannot be written', status: 500 },
  'memory-full': { text: 'the leader is near its memory limit', status: 500 },
  'shutting-down': { text: 'raft is already shutdown', status: 500 },
  /** The agent's cache had no result before the request timed out. This is Consul's text for that case. */
  'nothing-cached': { text: 'internal error: response type not correct', status: 500 },
  /** The method rejected its arguments, with its own message. */
  refused: { text: '', status: 500 },
  'bad-request': { text: '', status: 400 },
  'not-found': { text: '', status: 404 },
  'too-large': { text: '', status: 413 },
  /** Another cluster did not respond. */
  unavailable: { text: '', status: 503 },
  'not-built': { text: '', status: 501 },
} as const

export type ErrorCode = keyof typeof ERRORS

/**
 * The refusals that some caller handles specially, with the text by which each is recognized in the response of another
 * agent. The first match counts. A kind changes neither the message nor the status.
 */
const KINDS = {
  /** A server on the request's path runs a version without the RPC method. */
  'unknown-method': /rpc: can't find (method|service) |runs a version without \w+\.\w+: /,
  /** Waiting does not help `consul cluster rotate`. */
  'outdated-node-key': /lacks the node's current key/,
  'rotation-impossible': /another rotation is unfinished|CA cannot be rotated|was not set up with consul cluster/,
  'unknown-config-kind': /invalid config entry kind/,
  'invalid-filter': /Failed to create boolean expression evaluator: /,
  /** A refusal of admission control. Unlike other rate limit errors, agents do not retry it. */
  overloaded: /try again later(?: or against a different server)?: overloaded/,
  /** A waiting read has outlasted any election (agent/dispatch/servers/hold.ts). */
  'quorum-lost': /lost contact with a leader that has a quorum/,
  'peering-disabled': /peering must be enabled/,
  'history-disabled': /proconsul\.history must be enabled/,
  'mesh-disabled': /Connect must be enabled/,
  'invalid-identity': /SPIFFE ID|CSR SAN/,
  'signing-rate-limited': /Rate limit reached/,
  'ca-uninitialized': /CA is uninitialized/,
  'ca-state-read-only': /CA Provider State is read-only/,
  'intention-not-found': /Intention not found$/,
  'invalid-intention-id': /failed intention lookup: index error/,
  'no-local-tokens': /Token replication is required/,
  /** A login or logout failed through no fault of the caller. */
  'server-failure': /could not be initialized|Failed to apply|cannot compute|rpc error getting client/,
  'unprivileged-token': /Token has no privileges/,
  'invalid-check': /^Failed to register check/,
  'unknown-service': /Unknown service/,
  'unknown-check': /Unknown check/,
  /** The store, unlike the ACL check before it, did not find the service of a check. */
  'missing-service': /Missing service registration/,
  'missing-node': /Missing node registration/,
} as const

export type ErrorKind = keyof typeof KINDS

export class ConsulError extends Error {
  override name = 'ConsulError'
  readonly code: ErrorCode
  /** Defaults to the kind of the cause, so it survives wrapping. */
  readonly kind: ErrorKind | undefined
  constructor(
    code: ErrorCode,
    message: string = ERRORS[code].text,
    options?: ErrorOptions & { kind?: ErrorKind | undefined },
  ) {
    super(message, options)
    this.code = code
    this.kind = options?.kind ?? kindOf(options?.cause)
  }
}
brand(ConsulError, 'ConsulError')

/**
 * An error that is the caller's fault. Its stack trace would be most of the cost, and one request can cause thousands.
 */
export function callerError(code: ErrorCode, message?: string, kind?: ErrorKind): ConsulError {
  // The web UI has no types of V8.
  const v8 = Error as { stackTraceLimit?: number | undefined }
  const { stackTraceLimit } = v8
  v8.stackTraceLimit = 0
  const error = new ConsulError(code, message, { kind })
  v8.stackTraceLimit = stackTraceLimit
  return error
}

/** An error for invalid arguments. The message is returned to the caller. */
export function refused(message: string, kind?: ErrorKind): ConsulError {
  return callerError('refused', message, kind)
}

export function kindOf(error: unknown): ErrorKind | undefined {
  return error instanceof ConsulError ? error.kind : undefined
}

/** Classifies an error that exists only as text: in an RPC response, or in the result of a state machine. */
export function kindFromText(text: string): ErrorKind | undefined {
  return (Object.keys(KINDS) as ErrorKind[]).find((kind) => KINDS[kind].test(text))
}

/** Whether this agent or the server is shutting down, which is expected and not worth logging. */
export const isShuttingDown = (error: unknown): boolean =>
  error instanceof ConsulError && error.code === 'shutting-down'

const KNOWN_TEXTS = (Object.entries(ERRORS) as [ErrorCode, { text: string }][]).filter(([, { text }]) => text !== '')

/** The refusals of a server's limits on size, which have no common text. */
const TOO_LARGE = [
  ...['RPC request', 'Registration', 'Check', 'Session', 'Transaction', 'Transaction results'].map(
    (subject) => `${subject} too large: `,
  ),
  // After the name of a node.
  '" too large: ',
  'Transaction contains too many operations',
]

/**
 * Converts the error text of an RPC response to a `ConsulError` by substring match, as Consul does. The default code is
 * `refused`.
 */
export function errorFromText(text: string, options?: ErrorOptions): ConsulError {
  const known = KNOWN_TEXTS.find(([, each]) => text.includes(each.text))?.[0]
  return new ConsulError(known ?? otherCode(text), text, { ...options, kind: kindFromText(text) })
}

/** The message with which a gRPC server ends its calls when it stops. */
export const GRPC_STOPPING = 'this agent is shutting down'

function otherCode(text: string): ErrorCode {
  if (text === GRPC_STOPPING) return 'shutting-down'
  // A Consul leader refuses such a write before it appends it, so it may be sent to the next leader.
  if (text.endsWith('leadership transfer in progress')) return 'no-leader'
  // A change of the leader has discarded the earlier chunks of a large write, so none of it was applied.
  if (text.endsWith('please resubmit call for rechunking')) return 'no-leader'
  return TOO_LARGE.some((each) => text.includes(each)) ? 'too-large' : 'refused'
}

/** The token is unknown or lacks a permission. */
export function isAclError(code: ErrorCode): boolean {
  return code === 'permission-denied' || code === 'acl-not-found'
}
