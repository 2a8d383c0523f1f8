/**
 * `/debug/pprof/`: profiles of this process at the paths and in the format of Go's net/http/pprof, so that `go tool
 * pprof`, Grafana and `consul debug` can read them. Authorization follows agent/http.go, handlePProf. Go profiles that
 * Node lacks return 501 with a reason.
 */

import { messageOf } from '../../../../base/message-of.ts'
import { HIDDEN } from '../../../../base/text/without-password.ts'
import { requirePermission } from '../../../../core/acl/denied.ts'
import type { HttpResponse, ProfileRequest, Profiler } from '../../../../host/host.ts'
import { ConsulError } from '../../../../model/errors.ts'
import { HttpError } from '../../framework/errors.ts'
import { type Exchange, plain } from '../../framework/exchange.ts'
import { permit } from '../../framework/permit.ts'
import { type AccessCheck, whileAuthorized } from '../../framework/revocation.ts'

type Kind = ProfileRequest['kind']

const DESCRIPTIONS: Record<Kind | 'cmdline', string> = {
  allocs: 'Allocations during the next second, or ?seconds. Resets the heap profile',
  cmdline: 'The command line of this process',
  goroutine: 'Active resources of this process: sockets, timers, files. Use debug=1 for text',
  heap: 'Live memory allocated since this profile was first requested. ?gc=1 collects garbage first, ?seconds restarts sampling',
  profile: 'CPU profile of the next 30 seconds, or ?seconds',
}
/** Go's profiles that are unavailable, with the reason. */
const UNAVAILABLE: Record<string, string> = {
  block: 'Node.js has no lock contention to profile',
  mutex: 'Node.js has no lock contention to profile',
  threadcreate: 'Node.js does not record thread creation',
  trace: "Node.js traces are not in Go's format; use a CPU profile instead",
}
const SECONDS = { profile: 30, heap: 0, allocs: 0, goroutine: 0 } satisfies Record<Kind, number>
/** Maximum duration of a profile. */
const SECONDS_MAX = 3600
const ROOT = '/debug/pprof/'

export async function profiler(exchange: Exchange): Promise<HttpResponse> {
  const { debug, acl } = exchange.context
  if (!debug && !acl.enabled) throw new ConsulError('acl-disabled')
  await permit(exchange, 'operator', 'read').catch((error: unknown) => {
    throw new HttpError(403, messageOf(error))
  })
  const source = exchange.backend.profiler
  const name = exchange.path.slice(ROOT.length)
  if (name === 'symbol') return noSniff(plain(200, 'num_symbols: 0\n'))
  if (Object.hasOwn(UNAVAILABLE, name)) return failed(501, `${name}: ${UNAVAILABLE[name]}`)
  if (source === undefined) return failed(501, 'profiling is not available in this process')
  if (name === '') return index(source)
  if (name === 'cmdline') {
    const { secrets } = exchange.backend.log
    return noSniff(plain(200, source.commandLine().map(withoutSettings).map(secrets.redact).join('\0')))
  }
  if (!isKind(name)) return failed(404, 'Unknown profile')
  const { params } = exchange
  if (name !== 'profile' && params.get('seconds') !== '') {
    if (positive(params.get('seconds')) === 0) {
      return failed(400, 'invalid value for "seconds" - must be a positive integer')
    }
    if (wantsText(params.get('debug'))) return failed(400, 'seconds and debug params are incompatible')
  }
  const check: AccessCheck = (authorizer) => requirePermission(authorizer, 'operator', 'read', '')
  return whileAuthorized(exchange, check, (signal) => takeProfile(exchange, source, name, signal))
}

async function takeProfile(
  { params }: Exchange,
  source: Profiler,
  kind: Kind,
  signal: AbortSignal,
): Promise<HttpResponse> {
  const asText = kind !== 'profile' && wantsText(params.get('debug'))
  const seconds = Math.min(positive(params.get('seconds')) || SECONDS[kind], SECONDS_MAX)
  let body: Uint8Array
  try {
    const collect = positive(params.get('gc')) > 0
    body = await source.take({ kind, ms: seconds * 1000, asText, collect, signal })
  } catch (error) {
    const reason = messageOf(error)
    return failed(500, kind === 'profile' ? `Could not enable CPU profiling: ${reason}` : reason)
  }
  const headers = asText
    ? ['Content-Type', 'text/plain; charset=utf-8']
    : ['Content-Disposition', `attachment; filename="${kind}"`, 'Content-Type', 'application/octet-stream']
  return noSniff({ status: 200, headers: [...headers, 'Vary', 'Accept-Encoding'], body })
}

/** True for any non-zero integer. */
function wantsText(debug: string): boolean {
  return /^[+-]?\d{1,15}$/.test(debug) && Number(debug) !== 0
}

/** Like Go, returns 0 for anything but a positive integer. */
function positive(text: string): number {
  return /^\+?\d{1,15}$/.test(text) ? Number(text) : 0
}

function isKind(name: string): name is Kind {
  return Object.hasOwn(SECONDS, name)
}

function noSniff(response: HttpResponse): HttpResponse {
  response.headers.push('X-Content-Type-Options', 'nosniff')
  return response
}

function failed(status: number, text: string): HttpResponse {
  const response = plain(status, `${text}\n`)
  response.headers.push('X-Content-Type-Options', 'nosniff', 'X-Go-Pprof', '1')
  return response
}

function index(source: Profiler): HttpResponse {
  const waiting = source.resources().reduce((sum, [, count]) => sum + count, 0)
  const names = Object.keys(DESCRIPTIONS) as (keyof typeof DESCRIPTIONS)[]
  const rows = names.map((name) => {
    const count = name === 'goroutine' ? String(waiting) : ''
    const link = name === 'goroutine' || name === 'heap' || name === 'allocs' ? `${name}?debug=1` : name
    return `<tr><td>${count}</td><td><a href="${link}">${name}</a></td><td>${DESCRIPTIONS[name]}.</td></tr>`
  })
  const unavailable = Object.entries(UNAVAILABLE).map(([name, reason]) => `<li>${name}: ${reason}.</li>`)
  const body = `<html>
<head><title>/debug/pprof/</title></head>
<body>
<p>/debug/pprof/</p>
<table>
<thead><td>Count</td><td>Profile</td><td></td></thead>
${rows.join('\n')}
</table>
<p>Profiles without debug=1 are for <code>go tool pprof</code>. These Go profiles are not available:</p>
<ul>
${unavailable.join('\n')}
</ul>
</body>
</html>
`
  return noSniff({
    status: 200,
    headers: ['Content-Type', 'text/html; charset=utf-8', 'Vary', 'Accept-Encoding'],
    body,
  })
}

/** `-hcl` can set anything, and only some secrets are recognized by their value. */
function withoutSettings(word: string, at: number, words: readonly string[]): string {
  return /^--?hcl$/.test(words[at - 1] ?? '') ? HIDDEN : word.replace(/^(--?hcl=).*/s, `$1${HIDDEN}`)
}
