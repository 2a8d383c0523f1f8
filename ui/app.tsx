/** The page layout: navigation, datacenter selector, session menu and connection status. */
import { useEffect, useRef, useState } from 'preact/hooks'
import { SessionMenu } from './components/session-menu.tsx'
import { useConnected, useLive } from './live.ts'
import { type Page, SECTIONS } from './pages/index.tsx'
import { linkTo, navigate, type Route, useRoute } from './router.ts'
import { usePreference } from './session.ts'
import { settings } from './settings.ts'
import { currentLanguage, useTexts } from './texts/index.ts'

export function App() {
  const texts = useTexts()
  const route = useRoute()
  const connected = useConnected()
  const theme = usePreference('theme')
  const language = currentLanguage(usePreference('language'))
  const section = SECTIONS.find(({ path }) => path === (route.path[0] || 'services'))
  useEffect(() => {
    document.documentElement.dataset.theme = theme
    document.documentElement.lang = language
    document.title = `${section === undefined ? '' : `${texts.nav[section.text]} · `}Proconsul`
  }, [theme, language, section, texts])
  return (
    <>
      <button type="button" class="skip" onClick={() => document.getElementById('content')?.focus()}>
        {texts.nav.skip}
      </button>
      <header>
        <a class="brand" href={linkTo(route.datacenter, ['services'])}>
          Proconsul
        </a>
        <Datacenters route={route} />
        <nav aria-label={texts.nav.main}>
          {SECTIONS.map(({ path, text }) => (
            <a
              key={path}
              href={linkTo(route.datacenter, [path])}
              aria-current={section?.path === path ? 'page' : undefined}
            >
              {texts.nav[text]}
            </a>
          ))}
        </nav>
        <SessionMenu />
      </header>
      {connected ? null : (
        <p class="notice warning" role="status">
          {texts.session.away}
        </p>
      )}
      <main id="content" tabIndex={-1}>
        <Current route={route} />
      </main>
      <footer class="quiet">Proconsul {settings.version}</footer>
    </>
  )
}

const JUST_LOADED_MS = 3000

function Current({ route }: { route: Route }) {
  const texts = useTexts()
  const [first = '', ...rest] = route.path
  const section = SECTIONS.find(({ path }) => path === (first || 'services'))
  const key = [first, ...rest].join('/')
  const found = section?.page(rest)
  const [loaded, setLoaded] = useState<{ key: string; page: Page }>()
  const [unloadable, setUnloadable] = useState(false)
  const connected = useConnected()
  const wasDisconnected = useRef(false)
  useEffect(() => {
    if (!(found instanceof Promise)) return
    found.then(
      (page) => setLoaded({ key, page }),
      () => setUnloadable(true),
    )
  }, [key])
  useEffect(() => {
    // A page's module failed to load: the agent was down or now serves another UI version, so reload. Right after a
    // full load neither applies, and reloading would loop.
    wasDisconnected.current ||= !connected
    if (unloadable && connected && (wasDisconnected.current || performance.now() > JUST_LOADED_MS)) location.reload()
  }, [unloadable, connected])
  if (found === undefined) return <p class="quiet">{texts.common.pageMissing}</p>
  const Page = found instanceof Promise ? (loaded?.key === key ? loaded.page : undefined) : found
  return Page === undefined ? <p class="quiet">{texts.common.loading}</p> : <Page route={route} />
}

function Datacenters({ route }: { route: Route }) {
  const texts = useTexts()
  const { value = [route.datacenter] } = useLive<string[]>('/v1/catalog/datacenters')
  const names = value.includes(route.datacenter) ? value : [route.datacenter, ...value]
  return (
    <select
      aria-label={texts.nav.datacenter}
      value={route.datacenter}
      onChange={(event) => navigate(linkTo(event.currentTarget.value, [route.path[0] || 'services']))}
    >
      {names.map((name) => (
        <option key={name}>{name}</option>
      ))}
    </select>
  )
}
