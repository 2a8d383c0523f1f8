/**
 * Client-side routing. Every page has a URL, compatible with Consul's UI: `/ui/dc1/services/web`. Links are ordinary
 * anchors whose clicks are intercepted to avoid a page load.
 */
import { useEffect, useState } from 'preact/hooks'
import { settings, UI_ROOT } from './settings.ts'

export interface Route {
  datacenter: string
  /** Decoded path segments after the datacenter: ["services", "web"]. An empty last segment means a trailing slash. */
  path: readonly string[]
  query: URLSearchParams
}

export function routeOf(url: URL): Route {
  const below = url.pathname.slice(UI_ROOT.pathname.length)
  const [datacenter = '', ...path] = below.split('/').map(decode)
  return { datacenter: datacenter || settings.datacenter, path, query: url.searchParams }
}

/** A URL typed by hand may contain invalid escapes. */
function decode(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}

/** @param path segments after the datacenter */
export function linkTo(
  datacenter: string,
  path: readonly string[],
  query: Record<string, string | undefined> = {},
): string {
  const url = new URL([datacenter, ...path].map(encodeURIComponent).join('/'), UI_ROOT)
  for (const [name, value] of Object.entries(query)) if (value) url.searchParams.set(name, value)
  return url.href
}

const listeners = new Set<() => void>()
/** Called before navigating away; undefined unless a form has unsaved changes. */
let mayLeave: (() => boolean) | undefined

/** @param options `saved` skips the confirmation about unsaved changes */
export function navigate(href: string, { replace = false, saved = false } = {}): void {
  if (!replace && !saved && mayLeave?.() === false) return
  if (replace) history.replaceState(null, '', href)
  else {
    history.pushState(null, '', href)
    scrollTo(0, 0)
  }
  for (const notify of listeners) notify()
}

export function useRoute(): Route {
  const [route, setRoute] = useState(() => routeOf(new URL(location.href)))
  useEffect(() => {
    const update = () => setRoute(routeOf(new URL(location.href)))
    listeners.add(update)
    addEventListener('popstate', update)
    return () => {
      listeners.delete(update)
      removeEventListener('popstate', update)
    }
  }, [])
  return route
}

/**
 * Asks for confirmation before leaving a page with unsaved changes.
 * @param question the prompt, or undefined if there are none
 */
export function useUnsaved(question: string | undefined): void {
  useEffect(() => {
    if (question === undefined) return
    mayLeave = () => confirm(question)
    const warn = (event: BeforeUnloadEvent) => event.preventDefault()
    addEventListener('beforeunload', warn)
    return () => {
      mayLeave = undefined
      removeEventListener('beforeunload', warn)
    }
  }, [question])
}

/** Whether a form has unsaved changes. Such a form stays open even if its object changes or is deleted. */
export function hasUnsaved(): boolean {
  return mayLeave !== undefined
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
