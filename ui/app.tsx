/** The frame around every page: sidebar or top bar, connection status, search, dialogs and toasts. */
import { Menu, Search } from 'lucide-preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import {
  Badge,
  Button,
  cancelConfirmation,
  Notice,
  Overlays,
  RouteContext,
  StaleContext,
} from './components/kit/index.ts'
import { linkTo, navigate, type Route, usePageKey, useRoute } from './router.ts'
import { useSearch } from './search/use-search.tsx'
import { settings } from './settings.ts'
import { CurrentPage } from './shell/current-page.tsx'
import { HOME_PATH } from './shell/links.ts'
import { Brand, Sidebar } from './shell/sidebar.tsx'
import { StalenessNotice, useStaleness } from './shell/staleness.tsx'
import { useTexts } from './shell/texts.ts'

const focusOn = (id: string) => document.getElementById(id)?.focus({ preventScroll: true })

export function App() {
  const texts = useTexts()
  const route = useLandingRoute(useRoute())
  const pageKey = usePageKey()
  const staleness = useStaleness(route)
  const search = useSearch(route)
  const [drawerOpen, setDrawerOpen] = useDrawer()
  useNavigationEffect(route, () => {
    setDrawerOpen(false)
    cancelConfirmation()
    // Start keyboards and screen readers at the new content, unless the focus is still within it, as on a tab.
    requestAnimationFrame(() => {
      if (!document.activeElement?.closest('main, dialog')) focusOn('content')
    })
  })
  return (
    <RouteContext.Provider value={route}>
      <button type="button" class="button skip" onClick={() => focusOn('content')}>
        {texts.skip}
      </button>
      <Sidebar route={route} open={drawerOpen} onClose={() => setDrawerOpen(false)} onSearch={search.open} />
      {drawerOpen && <div class="scrim" aria-hidden="true" onClick={() => setDrawerOpen(false)} />}
      <div class="content" inert={drawerOpen}>
        <header class="top-bar">
          <Button id="open-menu" kind="ghost" icon={Menu} label={texts.menu} onClick={() => setDrawerOpen(true)} />
          <Brand datacenter={route.datacenter} />
          <Badge>{route.datacenter}</Badge>
          <Button kind="ghost" icon={Search} label={texts.search} onClick={search.open} />
        </header>
        <SnapshotNotice />
        {staleness && <StalenessNotice {...staleness} />}
        <main id="content" tabIndex={-1}>
          <StaleContext.Provider value={staleness !== undefined}>
            <CurrentPage key={pageKey} route={route} />
          </StaleContext.Provider>
        </main>
      </div>
      {search.dialog}
      <Overlays />
    </RouteContext.Provider>
  )
}

function SnapshotNotice() {
  const texts = useTexts()
  if (settings.snapshot === undefined) return null
  const { name, index, takenAt } = settings.snapshot
  const time = takenAt === 0 ? '' : `${new Date(takenAt).toISOString().slice(0, 19).replace('T', ' ')} UTC`
  return (
    <div class="snapshot-notice">
      <Notice title={texts.snapshot(name)}>{texts.snapshotHelp(index, time)}</Notice>
    </div>
  )
}

/** `/ui/` and `/ui/dc1` show the first page, under its own URL. */
function useLandingRoute(route: Route): Route {
  const isRoot = route.path.join('') === ''
  useLayoutEffect(() => {
    if (isRoot) navigate(linkTo(route.datacenter, [HOME_PATH]), { replace: true })
  }, [route])
  return isRoot ? { ...route, path: [HOME_PATH] } : route
}

/** Runs `effect` when another page is shown; not for the first page, nor for a change of the query. */
function useNavigationEffect({ datacenter, path }: Route, effect: () => void): void {
  const key = JSON.stringify([datacenter, path])
  const last = useRef(key)
  useLayoutEffect(() => {
    if (last.current !== key) effect()
    last.current = key
  }, [key])
}

/** The drawer takes the focus, and closes on Escape or when the window becomes wide enough for the sidebar. */
function useDrawer() {
  const [open, setOpen] = useState(false)
  const wasOpen = useRef(false)
  useLayoutEffect(() => {
    if (open !== wasOpen.current) focusOn(open ? 'close-menu' : 'open-menu')
    wasOpen.current = open
  }, [open])
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      if (event.key === 'Escape' && !event.defaultPrevented && !document.querySelector('dialog[open]')) setOpen(false)
    }
    const onResize = () => {
      if (document.getElementById('open-menu')?.offsetParent === null) setOpen(false)
    }
    addEventListener('keydown', onKey)
    addEventListener('resize', onResize)
    return () => {
      removeEventListener('keydown', onKey)
      removeEventListener('resize', onResize)
    }
  }, [])
  return [open, setOpen] as const
}
