/** The sidebar: datacenter, search, navigation, session and preferences. */
import { Check, ChevronsUpDown, Globe, Search, X } from 'lucide-preact'
import { Button, classes, compareText, Icon, Popover } from '../components/kit/index.ts'
import { SessionMenu } from '../components/session-menu.tsx'
import { useDatacenters } from '../datacenters.ts'
import { linkTo, type Route } from '../router.ts'
import { settings } from '../settings.ts'
import { HOME_PATH, LINK_GROUPS, linkOf } from './links.ts'
import { Preferences } from './preferences.tsx'
import { useTexts } from './texts.ts'

const SHORTCUT = /Mac|iPhone|iPad/.test(navigator.userAgent) ? '⌘ K' : 'Ctrl K'

interface SidebarProps {
  route: Route
  /** On a narrow screen: whether the drawer is open. */
  open: boolean
  onClose(): void
  onSearch(): void
}

export function Sidebar({ route, open, onClose, onSearch }: SidebarProps) {
  const texts = useTexts()
  const current = linkOf(route.path)
  return (
    <header class={classes('sidebar', open && 'open')}>
      <div class="sidebar-head">
        <Brand datacenter={route.datacenter} />
        <Button id="close-menu" kind="ghost" icon={X} label={texts.closeMenu} onClick={onClose} />
      </div>
      <Datacenters datacenter={route.datacenter} path={current?.path ?? HOME_PATH} />
      <button
        type="button"
        class="button sidebar-control sidebar-search"
        aria-keyshortcuts="Control+K Meta+K /"
        onClick={onSearch}
      >
        <Icon of={Search} />
        <span>{texts.search}</span>
        <kbd>{SHORTCUT}</kbd>
      </button>
      <nav aria-label={texts.main}>
        {LINK_GROUPS.map(({ text, links }) => (
          <div key={text}>
            {text && <p class="nav-group">{texts.groups[text]}</p>}
            {links.map((link) => (
              <a
                key={link.path}
                class="nav-item"
                href={linkTo(route.datacenter, link.path.split('/'))}
                aria-current={link === current ? 'page' : undefined}
                onClick={onClose}
              >
                <Icon of={link.icon} />
                {texts.links[link.text]}
              </a>
            ))}
          </div>
        ))}
      </nav>
      <div class="sidebar-foot">
        <SessionMenu />
        <Preferences />
      </div>
    </header>
  )
}

export function Brand({ datacenter }: { datacenter: string }) {
  const logo = document.querySelector<HTMLLinkElement>('link[rel=icon]')!.href
  return (
    <a class="brand" href={linkTo(datacenter, [HOME_PATH])}>
      <img src={logo} alt="" width={24} height={24} />
      Proconsul
    </a>
  )
}

/** @param path the page to open in the chosen datacenter */
function Datacenters({ datacenter, path }: { datacenter: string; path: string }) {
  const texts = useTexts()
  const value = useDatacenters()
  return (
    <Popover
      class="button sidebar-control"
      label={texts.datacenter(datacenter)}
      button={
        <>
          <Icon of={Globe} />
          <span class="truncate">{datacenter}</span>
          <Icon of={ChevronsUpDown} />
        </>
      }
    >
      {(close) =>
        [...new Set([settings.datacenter, ...value])].sort(compareText).map((name) => (
          <a
            key={name}
            class="menu-item"
            href={linkTo(name, path.split('/'))}
            aria-current={name === datacenter}
            onClick={close}
          >
            <span class="truncate">{name}</span>
            {name === settings.datacenter && <span class="quiet"> {texts.local}</span>}
            <span class="menu-end">{name === datacenter && <Icon of={Check} />}</span>
          </a>
        ))
      }
    </Popover>
  )
}
