/**
 * Serves the web UI: assets with a content hash in their names, which browsers cache forever, and a single page for all
 * other paths, which routes on the client. The page gets a relative base URL, so it works under any path prefix that a
 * reverse proxy adds.
 */
import type { HttpRequest, HttpResponse } from '../../../../host/host.ts'
import type { UiFile, UiFiles } from '../../../../host/ui-files.ts'
import { acceptsGzip } from '../../../../wire/archive/gzip.ts'
import { plain } from '../../framework/exchange.ts'

export interface UiOptions {
  /** Loads the files. Called lazily, on the first request. */
  files(): Promise<UiFiles | undefined>
  /** URL path under which the UI is served, such as `/ui/`. Starts and ends with a slash. */
  contentPath: string
  /** Settings that the UI needs before its first request. Reloadable. */
  settings(): Readonly<Record<string, unknown>>
  /** The operator's script that registers metrics providers; reread for each page load. Absent if there is none. */
  metricsScript?(): Promise<{ name: string; file: UiFile } | undefined>
}

/** Handles `/` and paths under the content path; returns undefined for all others. */
export type WebUi = (request: HttpRequest, path: string) => HttpResponse | Promise<HttpResponse> | undefined

const PAGE = 'index.html'
const HASHED = /-[A-Z0-9]{8}\.\w+$/
/** Content Security Policy: only our own scripts and styles, and no requests to other hosts. */
const CONTENT_SECURITY_POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; connect-src 'self'; base-uri 'self'; form-action 'self'; frame-ancestors 'none'"

/** File name of the operator's metrics provider script; the name contains a prefix of the script's hash. */
const METRICS_SCRIPT = /^metrics-[0-9A-F]{8}\.js$/

export function makeWebUi({ files, contentPath, settings, metricsScript }: UiOptions): WebUi {
  const root = '../'.repeat(contentPath.split('/').length - 2)
  let loading: Promise<UiFiles | undefined> | undefined

  async function serve(request: HttpRequest, subpath: string): Promise<HttpResponse> {
    loading ??= files()
    const all = await loading
    const page = all?.get(PAGE)
    if (all === undefined || page === undefined) {
      // Retry on the next request: the UI may have been built by then.
      loading = undefined
      return plain(404, 'Web UI files not found: in a source checkout, run "npm run build"\n')
    }
    const file = subpath === PAGE ? undefined : all.get(subpath)
    if (file !== undefined) return fileResponse(request, file, HASHED.test(subpath))
    const script = await metricsScript?.()
    if (!METRICS_SCRIPT.test(subpath)) return pageResponse(page, depthOf(request, subpath), script?.name ?? '')
    if (script === undefined) return plain(404, 'No metrics provider files are configured\n')
    // A page that refers to an older hash gets the current script, uncached.
    return fileResponse(request, script.file, subpath === script.name)
  }

  function pageResponse({ type, bytes }: UiFile, depth: number, script: string): HttpResponse {
    const settingsJson = escapeHtml(JSON.stringify({ ...settings(), root, metricsScript: script }))
    const up = '../'.repeat(depth) || './'
    const body = new TextDecoder()
      .decode(bytes)
      .replace('{{base}}', up)
      .replace('{{settings}}', () => settingsJson)
    const headers = [
      'Cache-Control',
      'no-cache',
      'Content-Security-Policy',
      CONTENT_SECURITY_POLICY,
      'Content-Type',
      type,
    ]
    return {
      status: 200,
      headers: [...headers, 'Referrer-Policy', 'same-origin', 'X-Content-Type-Options', 'nosniff'],
      body,
    }
  }

  return (request, path) => {
    if (path === '/' && contentPath !== '/') return redirect(contentPath.slice(1))
    if (`${path}/` === contentPath) return redirect(contentPath.slice(path.lastIndexOf('/') + 1))
    if (!path.startsWith(contentPath)) return undefined
    if (request.method === 'GET' || request.method === 'HEAD') return serve(request, path.slice(contentPath.length))
    return { status: 405, headers: ['Allow', 'GET, HEAD'] }
  }
}

/** The folders between the UI's root and a page, as the browser counts them: an escaped slash separates nothing. */
function depthOf({ url }: HttpRequest, subpath: string): number {
  const escaped = url.split('?', 1)[0]!.match(/%2F/gi)?.length ?? 0
  return Math.max(0, subpath.split('/').length - 1 - escaped)
}

/** @param to a relative URL, so that it also works behind a proxy */
function redirect(to: string): HttpResponse {
  return { status: 301, headers: ['Cache-Control', 'no-cache', 'Location', to] }
}

function fileResponse(request: HttpRequest, { type, bytes, gzipped }: UiFile, immutable: boolean): HttpResponse {
  const cacheControl = immutable ? 'public, max-age=31536000, immutable' : 'no-cache'
  const headers = [
    'Cache-Control',
    cacheControl,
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
