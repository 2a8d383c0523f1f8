/** Loads and renders the page of a route, or says why it cannot. */
import { Compass, RotateCw, TriangleAlert, Unplug } from 'lucide-preact'
import { useEffect, useErrorBoundary, useRef, useState } from 'preact/hooks'
import { Button, Empty, Loading, PageHeader } from '../components/kit/index.ts'
import { useConnected } from '../live.ts'
import { type Page, SECTIONS } from '../pages/index.tsx'
import { linkTo, type Route } from '../router.ts'
import { useTexts } from './texts.ts'

const JUST_LOADED_MS = 3000

export function CurrentPage({ route }: { route: Route }) {
  const texts = useTexts()
  const [first = '', ...rest] = route.path
  const key = JSON.stringify([route.datacenter, route.path])
  const found = SECTIONS.find(({ path }) => path === first)?.page(rest)
  const [loaded, setLoaded] = useState<{ key: string; page: Page }>()
  const [unloadable, setUnloadable] = useState<string>()
  const [error, resetError] = useErrorBoundary((thrown) => console.error(thrown))
  const connected = useConnected()
  const wasDisconnected = useRef(false)
  useEffect(() => {
    if (error) resetError()
    if (!(found instanceof Promise)) return
    let current = true
    found.then(
      (page) => current && setLoaded({ key, page }),
      () => current && setUnloadable(key),
    )
    return () => {
      current = false
    }
  }, [key])
  useEffect(() => {
    // A page's module failed to load: the agent was down or now serves another UI version, so reload. Right after a
    // full load neither applies, and reloading would loop.
    wasDisconnected.current ||= !connected
    if (unloadable === key && connected && (wasDisconnected.current || performance.now() > JUST_LOADED_MS))
      location.reload()
  }, [unloadable, connected])

  const reload = (
    <Button icon={RotateCw} onClick={() => location.reload()}>
      {texts.reload}
    </Button>
  )
  if (error) {
    return (
      <Empty icon={TriangleAlert} title={texts.crashed} command={String(error)} actions={reload}>
        {texts.crashedHelp}
      </Empty>
    )
  }
  if (found === undefined) return <NotFound route={route} />
  const Page = found instanceof Promise ? (loaded?.key === key ? loaded.page : undefined) : found
  if (Page !== undefined) return <Page route={route} />
  if (unloadable !== key) return <Loading />
  return (
    <Empty icon={Unplug} title={texts.unloadable} actions={reload}>
      {texts.unloadableHelp}
    </Empty>
  )
}

export function NotFound({ route }: { route: Route }) {
  const texts = useTexts()
  return (
    <>
      <PageHeader title={texts.notFound} />
      <Empty
        icon={Compass}
        title={texts.notFoundTitle}
        actions={<Button href={linkTo(route.datacenter, ['overview'])}>{texts.toOverview}</Button>}
      >
        {texts.notFoundHelp}
      </Empty>
    </>
  )
}
