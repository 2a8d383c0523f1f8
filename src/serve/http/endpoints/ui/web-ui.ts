/**
 * The web UI: files with a hash in their names, which browsers keep for good, and one page for all other paths, whose program
 * reads the path itself. Nothing in it knows where it is served: the page is told how deep it stands, so that it works below any
 * path that a proxy puts before it.
 */
import type { HttpRequest, HttpResponse } from '../../../../host/host.ts'
import type { UiFile, UiFiles } from '../../../../host/ui-files.ts'
import { acceptsGzip } from '../../../../wire/archive/gzip.ts'
import { plain } from '../../framework/exchange.ts'

export interface UiOptions {
  /** Asked for once, when somebody first looks. */
  files(): Promise<UiFiles | undefined>
  /** Between slashes. */
  contentPath: string
  /** What the page's program needs to know before it can ask; a reload may change it. */
  settings(): Readonly<Record<string, unknown>>
  /** The operator's own, which registers where metrics come from; read anew for each page. None when absent. */
  metricsScript?(): Promise<{ name: string; file: UiFile } | undefined>
}

/** Answers below its own path, and at `/`; undefined elsewhere. */
export type WebUi = (request: HttpRequest, path: string) => HttpResponse | Promise<HttpResponse> | undefined

const PAGE = 'index.html'
const HASHED = /-[A-Z0-9]{8}\.\w+$/
/** Scripts and styles are files of ours, and nothing is asked of other hosts. */
const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; connect-src 'self'; base-uri 'self'; form-action 'self'; frame-ancestors 'none'"

/** The operator's script, with the beginning of its hash in its name. */
const METRICS_SCRIPT = /^metrics-[0-9A-F]{8}\.js$/

export function makeWebUi({ files, contentPath, settings, metricsScript }: UiOptions): WebUi {
  const root = '../'.repeat(contentPath.split('/').length - 2)
  let read: Promise<UiFiles | undefined> | undefined

  async function show(request: HttpRequest, below: string): Promise<HttpResponse> {
    read ??= files()
    const all = await read
    const page = all?.get(PAGE)
    if (all === undefined || page === undefined) {
      // It may be there the next time.
      read = undefined
      return plain(404, 'The web UI is not here: in a checkout, "npm run build" makes it\n')
    }
    const file = below === PAGE ? undefined : all.get(below)
    if (file !== undefined) return fileAnswer(request, file, HASHED.test(below))
    const script = await metricsScript?.()
    if (!METRICS_SCRIPT.test(below)) return pageAt(page, below, script?.name ?? '')
    if (script === undefined) return plain(404, 'No metrics provider files are configured\n')
    // Whoever has an older page is given the script as it is now.
    return fileAnswer(request, script.file, below === script.name)
  }

  function pageAt({ type, bytes }: UiFile, below: string, script: string): HttpResponse {
    const told = escapeHtml(JSON.stringify({ ...settings(), root, metricsScript: script }))
    const up = '../'.repeat(below.split('/').length - 1) || './'
    const body = new TextDecoder()
      .decode(bytes)
      .replace('{{base}}', up)
      .replace('{{settings}}', () => told)
    const headers = ['Cache-Control', 'no-cache', 'Content-Security-Policy', POLICY, 'Content-Type', type]
    return {
      status: 200,
      headers: [...headers, 'Referrer-Policy', 'same-origin', 'X-Content-Type-Options', 'nosniff'],
      body,
    }
  }

  return (request, path) => {
    if (path === '/' && contentPath !== '/') return moved(contentPath.slice(1))
    if (`${path}/` === contentPath) return moved(contentPath.slice(path.lastIndexOf('/') + 1))
    if (!path.startsWith(contentPath)) return undefined
    if (request.method === 'GET' || request.method === 'HEAD') return show(request, path.slice(contentPath.length))
    return { status: 405, headers: ['Allow', 'GET, HEAD'] }
  }
}

/** @param to relative, so that it holds behind a proxy too */
function moved(to: string): HttpResponse {
  return { status: 301, headers: ['Cache-Control', 'no-cache', 'Location', to] }
}

function fileAnswer(request: HttpRequest, { type, bytes, gzipped }: UiFile, forGood: boolean): HttpResponse {
  const kept = forGood ? 'public, max-age=31536000, immutable' : 'no-cache'
  const headers = [
    'Cache-Control',
    kept,
    'Content-Type',
    type,
    'Vary',
    'Accept-Encoding',
    'X-Content-Type-Options',
    'nosniff',
  ]
  if (gzipped === undefined || !acceptsGzip(request.header('accept-encoding')))
    return { status: 200, headers, body: bytes }
  return { status: 200, headers: ['Content-Encoding', 'gzip', ...headers], body: gzipped }
}

function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (char) => `&#${char.charCodeAt(0)};`)
}
