/** The questions of a rehearsal, and the two sides that answer them. */
import type { ReadContext } from '../../model/intended-differences.ts'
import type { Mismatch, Shape } from './mismatches.ts'

/** The rows of the verdict, in its order. */
export const SUBJECTS = [
  'services',
  'health',
  'nodes',
  'DNS names',
  'keys and sessions',
  'config entries',
  'discovery chains',
  'intentions',
  'prepared queries',
  'access control',
  'reads in the log',
] as const
export type Subject = (typeof SUBJECTS)[number]

export interface Question extends Shape, Pick<ReadContext, 'isMerged'> {
  /** Describes the question without a name or value, such as `GET /v1/kv/*?keys`. */
  label: string
  /** The path and query of an HTTP request, or a DNS name. */
  url: string
  /** The record type, for DNS. */
  type?: number
  /** Asks what the token with this accessor ID may do. */
  authorize?: { accessor: string; body: string }
  /** The prepared query that it executes. */
  query?: string
  /**
   * The reads whose change would explain a mismatch that has no newer row of its own. Without it, the answer lists
   * stored rows as they are, and its own index shows a deletion.
   */
  sources?(mismatch: Mismatch, read: Read): Source[] | Promise<Source[]>
  /** The paths of a row's fields that come from other rows, and so change without its index. */
  joined?: RegExp
}

/** Reads the snapshot. */
export type Read = (url: string) => Promise<unknown>

export interface Source {
  url: string
  /** Selects the rows that matter; all by default. */
  concerns?(row: unknown): boolean
  /** The answer has no rows, so the index of the response decides. */
  byIndex?: true
}

/** The status of SERVFAIL and REFUSED. Any other DNS response has 200. */
export const DNS_FAILED = 500

export interface Answer {
  status: number
  /** `X-Consul-Index`, or 0. */
  index: number
  /** The decoded body of a 200, otherwise undefined. For DNS, the lines that describe the response. */
  value: unknown
}

/** @throws Unanswered */
export type Side = (question: Question) => Promise<Answer>

/** Why a question was not checked. The message goes into the report, so it never quotes a request or response. */
export class Unanswered extends Error {
  override name = 'Unanswered'
  /** Whether Consul should have answered. */
  readonly isFailure: boolean
  constructor(reason: string, isFailure = false) {
    super(reason)
    this.isFailure = isFailure
  }
}

/** A question, or the reason why it is not asked. */
export type Planned = Question | string

/** Questions of one kind. */
export interface Batch {
  subject: Subject
  questions: Planned[]
  /** How many more there are, and why they are left out. */
  omitted?: { count: number; reason: string }
}
