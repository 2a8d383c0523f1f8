/**
 * Client-side routing. Every page has a URL, compatible with Consul's UI: `/ui/dc1/services/web`. Links are ordinary
 * anchors whose clicks are intercepted to avoid a page load.
 */
import { useLayoutEffect, useMemo, useState } from 'preact/hooks'
import { rememberScroll, restoreScroll } from './scroll.ts'
import { decodeSegment, encodeSegment } from './segments.ts'
import { settings, UI_ROOT } from './settings.ts'

export interface Route {
  datacenter: string
  /** Decoded path segments after the datacenter: ["services", "web"]. An empty last segment means a trailing slash. */
  path: readonly string[]
  query: URLSearchParams
}

export function routeOf(url: URL): Route {
  const below = url.pathname.slice(UI_ROOT.pathname.length)
  const segments = below.split('/').map(decodeSegment)
  const query = new URLSearchParams(url.search)
  // Consul's URLs of what was imported start with the peer: `/ui/:east/dc1/services/web`.
  if (segments[0]?.startsWith(':')) query.set('peer', segments.shift()!.slice(1))
  const [datacenter = '', ...path] = segments
  return { datacenter: datacenter || settings.datacenter, path, query }
}

/** @param path segments after the datacenter */
export function linkTo(
  datacenter: string,
  path: readonly string[],
  query: Record<string, string | undefined> = {},
): string {
  const url = new URL([datacenter, ...path].map(encodeSegment).join('/'), UI_ROOT)
  for (const [name, value] of Object.entries(query)) if (value) url.searchParams.set(name, value)
  return url.href
}

const listeners = new Set<() => void>()
/** One entry for each form with unsaved changes. */
const unsaved = new Set<{ question: string }>()

/** Each history entry stores its position, which tells how far Back or Forward has moved. */
const positionOfEntry = (): number | undefined => history.state?.position
let position = positionOfEntry() ?? 0
/** The URL of the page on screen. The address bar differs from it while a refused Back is being undone. */
let shown = location.href
history.replaceState({ position }, '')

/** Asks the user if a form has unsaved changes. */
export function mayLeave(): boolean {
  const [form] = unsaved
  return form === undefined || confirm(form.question)
}

let discards = 0
const discardListeners = new Set<() => void>()

/** Starts the current page afresh, without its drafts. Ask `mayLeave` first. */
export function discardPage(): void {
  discards += 1
  for (const notify of discardListeners) notify()
}

/** A key for the current page, which `discardPage` changes. */
export function usePageKey(): number {
  const [key, setKey] = useState(discards)
  useLayoutEffect(() => {
    const update = () => setKey(discards)
    discardListeners.add(update)
    return () => void discardListeners.delete(update)
  }, [])
  return key
}

/** @param options `saved` skips the confirmation about unsaved changes */
export function navigate(href: string, { replace = false, saved = false } = {}): void {
  if (!replace && !saved && !mayLeave()) return
  if (replace) history.replaceState({ position }, '', href)
  else {
    rememberScroll(position)
    history.pushState({ position: ++position }, '', href)
    scrollTo(0, 0)
  }
  show()
}

function show(): void {
  shown = location.href
  for (const notify of listeners) notify()
}

// Back and Forward cannot be cancelled, so a refused move is undone.
addEventListener('popstate', () => {
  const target = positionOfEntry()
  if (target === position) return
  // The browser created this entry, for a fragment of the same page.
  if (target === undefined) return history.replaceState({ position: ++position }, '')
  if (!mayLeave()) return history.go(position - target)
  rememberScroll(position)
  position = target
  show()
  restoreScroll(position)
})

addEventListener('beforeunload', (event) => {
  if (hasUnsaved()) event.preventDefault()
})

export function useRoute(): Route {
  const [href, setHref] = useState(shown)
  useLayoutEffect(() => {
    const update = () => setHref(shown)
    listeners.add(update)
    // A child's effect runs first, and may have redirected.
    update()
    return () => void listeners.delete(update)
  }, [])
  return useMemo(() => routeOf(new URL(href)), [href])
}

/**
 * Asks for confirmation before leaving a page with unsaved changes: by a link, Back, Forward, reloading or closing.
 * @param question the prompt, or undefined if there are none
 */
export function useUnsaved(question: string | undefined): void {
  useLayoutEffect(() => {
    if (question === undefined) return
    const form = { question }
    unsaved.add(form)
    return () => void unsaved.delete(form)
  }, [question])
}

/** Whether a form has unsaved changes. */
export function hasUnsaved(): boolean {
  return unsaved.size > 0
}

/** Intercepts plain clicks on links to pages of this UI. */
export function interceptLinks(): void {
  document.addEventListener('click', (event) => {
    if (
      event.defaultPrevented ||
      event.button !== 0 ||
      event.metaKey ||
      event.ctrlKey ||
      event.shiftKey ||
      event.altKey
    )
      return
    const link = (event.target as Element).closest<HTMLAnchorElement>('a[href]')
    if (link === null || link.target !== '' || link.hasAttribute('download') || !link.href.startsWith(UI_ROOT.href))
      return
    event.preventDefault()
    navigate(link.href)
  })
}
