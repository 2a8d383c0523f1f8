/**
 * Reads a container's `SERVICE_KEY` and `SERVICE_PORT_KEY` labels, whose names are those of registrator. They are
 * untrusted text: anyone who builds an image can set them.
 */
import { parseGoDuration } from '../../../base/go/duration.ts'
import { CONTAINER_TAG_CHARS_MAX } from '../../../base/limits/table.ts'
import type { Container } from './container.ts'

/** A label that cannot be used. It keeps its container from being registered, and no other. */
export class LabelError extends Error {
  override name = 'LabelError'
}

export const TOO_MANY_TAGS = `its tags have over ${CONTAINER_TAG_CHARS_MAX} characters`

/** The values for one port, by key in lower case. */
export interface PortLabels {
  get(key: string): string | undefined
  /** Takes time for each label of the container, unlike `get`. */
  all(): [key: string, value: string][]
  /** Whether the name is given for this port alone. */
  hasOwnName: boolean
}

export interface ServiceLabels {
  /** The ports that have labels of their own. */
  ports: number[]
  of(port: number): PortLabels
  /** Whether any label names a service. */
  namesService: boolean
}

const CHECK_KEYS = [
  ...['http', 'https', 'tcp', 'ttl', 'grpc', 'interval', 'timeout', 'initial_status', 'http_method', 'https_method'],
  ...['tls_skip_verify', 'tls_server_name', 'grpc_use_tls', 'success_before_passing', 'failures_before_critical'],
].map((key) => `check_${key}`)
const KNOWN_KEYS = new Set(['name', 'id', 'tags', 'ignore', 'network', ...CHECK_KEYS])

export const isKnownKey = (key: string): boolean => KNOWN_KEYS.has(key)

/** @param readsEnvironment variables count too, but only known ones, since `SERVICE_PASSWORD` is no metadata */
export function serviceLabels({ labels, environment }: Container, readsEnvironment: boolean): ServiceLabels {
  const shared = new Map<string, string>()
  const byPort = new Map<number, Map<string, string>>()
  const add = (source: Record<string, string>, accepts: (key: string) => boolean) => {
    for (const label of Object.keys(source).sort()) {
      const value = source[label]!
      const [, port, name] = /^SERVICE_(?:(\d{1,5})_)?(.+)$/s.exec(label) ?? []
      const key = name?.toLowerCase()
      if (key === undefined || !accepts(key)) continue
      if (port === undefined) shared.set(key, value)
      else byPort.set(Number(port), (byPort.get(Number(port)) ?? new Map<string, string>()).set(key, value))
    }
  }
  if (readsEnvironment) add(environment, isKnownKey)
  add(labels, () => true)
  const sharedPairs = [...shared].filter(([, value]) => value !== '')
  return {
    ports: [...byPort.keys()].filter((port) => port > 0 && port <= 65_535),
    namesService: [shared, ...byPort.values()].some((values) => values.get('name')),
    of(port) {
      const own = byPort.get(port)
      // An empty value cancels one that the container has inherited from its image.
      return {
        get: (key) => (own?.get(key) ?? shared.get(key)) || undefined,
        all: () => [...new Map([...sharedPairs, ...(own ?? [])])].filter(([, value]) => value !== ''),
        hasOwnName: own?.has('name') ?? false,
      }
    },
  }
}

export const labelOf = (key: string): string => `SERVICE_${key.toUpperCase()}`

/** @throws LabelError unless the value is absent or matches */
export function matching(labels: PortLabels, key: string, pattern: RegExp, expected: string): string | undefined {
  const value = labels.get(key)
  if (value === undefined || pattern.test(value)) return value
  throw new LabelError(`${labelOf(key)} must be ${expected}, not ${JSON.stringify(value.slice(0, 80))}`)
}

/** @throws LabelError */
export function duration(labels: PortLabels, key: string): string | undefined {
  const value = labels.get(key)
  if (value === undefined || (value.length <= 32 && (parseGoDuration(value) ?? 0) > 0)) return value
  throw new LabelError(`${labelOf(key)} must be a duration such as 10s, not ${JSON.stringify(value.slice(0, 80))}`)
}

/** Any value but these counts as true, as with registrator. */
const FALSE_WORD = /^(0|false|no|off)$/i

export function isTrue(labels: PortLabels, key: string): boolean | undefined {
  const value = labels.get(key)
  return value === undefined ? undefined : !FALSE_WORD.test(value)
}

/** The tags are separated by commas, and `\,` is a comma within one. @throws LabelError */
export function tagsOf(labels: PortLabels): string[] {
  const text = labels.get('tags') ?? ''
  // It is read again for each port.
  if (text.length > CONTAINER_TAG_CHARS_MAX) throw new LabelError(TOO_MANY_TAGS)
  return text
    .split(/(?<!\\),[\s,]*/)
    .map((tag) => tag.replaceAll('\\,', ',').trim())
    .filter((tag) => tag !== '')
}
