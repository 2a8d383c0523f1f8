/** Builds the DNS configuration. Source: agent/config/builder.go (build). */

import { quoteGo } from '../../../base/go/quote.ts'
import { socketPath } from '../../../base/net/host-port.ts'
import { trimTrailing } from '../../../base/text/trim.ts'
import { NANOS_PER_MS, NANOS_PER_SECOND, type Nanos } from '../../../base/text/units.ts'
import { TTL_SECONDS_MAX } from '../../../core/dns/task.ts'
import { ConfigError } from '../error.ts'
import { readDuration } from '../input/duration.ts'
import type { Reader } from '../input/reader.ts'
import { type Settings, settingAt } from '../input/settings.ts'
import type { AddressReader } from '../network/addresses.ts'
import type { DnsConfig } from '../runtime.ts'
import { buildSelectionPolicies, buildStrictTags } from './selection.ts'

export function buildDns(settings: Settings, read: Reader, reader: AddressReader, problems: string[]): DnsConfig {
  const seconds = (nanos: Nanos) => Math.min(Math.floor(nanos / NANOS_PER_SECOND), TTL_SECONDS_MAX)
  const serviceTtls = settingAt(settings, 'dns_config.service_ttl') as Record<string, string> | undefined
  return {
    domain: canonicalDomain(read.string('domain') ?? ''),
    altDomain: canonicalDomain(read.string('alt_domain') ?? ''),
    nodeTtlSeconds: seconds(read.duration('dns_config.node_ttl')),
    serviceTtlSeconds: Object.fromEntries(
      Object.entries(serviceTtls ?? {}).map(([name, text]) => [
        name,
        seconds(readDuration(`dns_config.service_ttl[${quoteGo(name)}]`, text, problems)),
      ]),
    ),
    selectionPolicies: buildSelectionPolicies(settings, problems),
    strictTags: buildStrictTags(settings),
    onlyPassing: read.isEnabled('dns_config.only_passing'),
    aRecordLimit: read.integer('dns_config.a_record_limit'),
    udpAnswerLimit: read.integer('dns_config.udp_answer_limit'),
    enableTruncate: read.isEnabled('dns_config.enable_truncate'),
    disableCompression: read.isEnabled('dns_config.disable_compression'),
    soa: {
      refresh: read.integer('dns_config.soa.refresh'),
      retry: read.integer('dns_config.soa.retry'),
      expire: read.integer('dns_config.soa.expire'),
      minttl: read.integer('dns_config.soa.min_ttl'),
    },
    nodeMetaTxt: read.isEnabled('dns_config.enable_additional_node_meta_txt'),
    recursorTimeout:
      readDuration('recursor_timeout', read.string('dns_config.recursor_timeout') ?? '', problems) / NANOS_PER_MS,
    allowStale: read.isEnabled('dns_config.allow_stale'),
    maxStale: read.duration('dns_config.max_stale') / NANOS_PER_MS,
    useCache: read.isEnabled('dns_config.use_cache'),
    cacheMaxAge: read.duration('dns_config.cache_max_age'),
    recursorStrategy: readStrategy(read, problems),
    recursors: [...new Set(read.list('recursors').flatMap((text) => readRecursor(text, reader)))],
  }
}

function readStrategy(read: Reader, problems: string[]): DnsConfig['recursorStrategy'] {
  const text = read.string('dns_config.recursor_strategy') || 'sequential'
  if (text === 'sequential' || text === 'random') return text
  problems.push(`dns_config.recursor_strategy: unknown strategy ${quoteGo(text)}, must be sequential or random`)
  return 'sequential'
}

/** A recursor can have a port, so only templates are resolved as addresses. */
function readRecursor(text: string, reader: AddressReader): string[] {
  const words = text.includes('{{') ? reader.ips('recursors', text) : text.split(/\s+/).filter((word) => word !== '')
  const socket = words.find((word) => socketPath(word) !== undefined)
  if (socket !== undefined) throw new ConfigError(`DNS Recursors cannot be unix sockets: ${socket}`)
  return words
}

function canonicalDomain(text: string): string {
  if (text === '') return ''
  return `${trimTrailing(text.toLowerCase(), '.')}.`
}
