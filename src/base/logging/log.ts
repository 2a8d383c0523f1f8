/**
 * Structured logging. A record has a level, a dotted logger name as in Consul (`agent.server.raft`), a message and
 * fields. The sink chooses the format (Consul's text format or JSON). Known secrets are redacted before a record
 * reaches any sink.
 */
import { makeSecrets, type Secrets } from './secrets.ts'

export const LEVELS = ['trace', 'debug', 'info', 'warn', 'error'] as const
export type Level = (typeof LEVELS)[number]
export type Field = string | number | boolean | bigint | null | undefined
export type Fields = Record<string, Field>

export interface LogRecord {
  level: Level
  name: string
  message: string
  fields: Fields
}

export type Sink = (record: LogRecord) => void

export interface Log {
  trace(message: string, fields?: Fields): void
  debug(message: string, fields?: Fields): void
  info(message: string, fields?: Fields): void
  warn(message: string, fields?: Fields): void
  error(message: string, fields?: Fields): void
  /** Whether this level is enabled. Check it before building expensive fields. */
  on(level: Level): boolean
  /** Returns a child logger whose name is this one's plus `.part`. */
  named(part: string): Log
  /**
   * Also sends records at `level` or above, from the whole logger tree, to `sink`.
   * @returns a function that removes the sink
   */
  tap(level: Level, sink: Sink): () => void
  /** Secrets to redact from records; shared by the whole logger tree. */
  readonly secrets: Secrets
}

/** Of a message or a field, which may quote a whole request. */
const TEXT_CHARS_MAX = 32 << 10
const CUT_MARGIN_CHARS = 8 << 10

interface Tap {
  level: number
  sink: Sink
}

interface Taps {
  all: Set<Tap>
  /** The lowest level of any tap, so that a disabled level costs one comparison. */
  levelMin: number
}

/** @param threshold called for each record, so that a reload can change the level */
export function makeLog(name: string, sink: Sink, threshold: () => Level): Log {
  return makeLogger(name, sink, threshold, { all: new Set(), levelMin: LEVELS.length }, makeSecrets())
}

function makeLogger(name: string, sink: Sink, threshold: () => Level, taps: Taps, secrets: Secrets): Log {
  const isEnabled = (level: Level) => LEVELS.indexOf(level) >= LEVELS.indexOf(threshold())
  const isTapped = (level: Level) => LEVELS.indexOf(level) >= taps.levelMin
  const at =
    (level: Level) =>
    (message: string, fields: Fields = {}) => {
      const enabled = isEnabled(level)
      if (!enabled && !isTapped(level)) return
      const record = { level, name, message: loggable(message, secrets), fields: redactFields(fields, secrets) }
      if (enabled) sink(record)
      for (const tap of taps.all) if (LEVELS.indexOf(level) >= tap.level) tap.sink(record)
    }
  return {
    trace: at('trace'),
    debug: at('debug'),
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    on: (level) => isEnabled(level) || isTapped(level),
    named: (part) => makeLogger(name === '' ? part : `${name}.${part}`, sink, threshold, taps, secrets),
    secrets,
    tap(level, other) {
      const tap = { level: LEVELS.indexOf(level), sink: other }
      taps.all.add(tap)
      taps.levelMin = Math.min(taps.levelMin, tap.level)
      return () => {
        taps.all.delete(tap)
        taps.levelMin = [...taps.all].reduce<number>((min, each) => Math.min(min, each.level), LEVELS.length)
      }
    },
  }
}

function redactFields(fields: Fields, secrets: Secrets): Fields {
  const redacted: Fields = {}
  for (const name in fields) {
    const value = fields[name]
    redacted[name] = typeof value === 'string' ? loggable(value, secrets) : value
  }
  return redacted
}

/** Redacts a text, and shortens it first if it is long, since redacting and escaping take time by the character. */
function loggable(text: string, secrets: Secrets): string {
  if (text.length <= TEXT_CHARS_MAX) return secrets.redact(text)
  // The cut may fall inside a secret, which is then not recognized, so the end is dropped too.
  const start = secrets.redact(text.slice(0, TEXT_CHARS_MAX)).slice(0, -CUT_MARGIN_CHARS)
  return `${start}... (${text.length} characters)`
}

export const silentLog: Log = makeLog(
  '',
  () => {},
  () => 'error',
)
