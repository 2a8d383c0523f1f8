/** Messages in the flow of a page: notices, and the empty, forbidden and loading states. */
import { Inbox, Info, LockKeyhole, SearchX } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useContext } from 'preact/hooks'
import { openLogin } from '../../login/prompt.ts'
import { usePreference } from '../../session.ts'
import { settings } from '../../settings.ts'
import { HEALTH_ICONS } from './badge.tsx'
import { Button } from './button.tsx'
import { Icon, type IconType } from './icon.tsx'
import { RouteContext, updateQuery } from './query.ts'
import { useStale } from './stale.ts'
import { useCommonTexts } from './texts.ts'

const { passing, warning, critical } = HEALTH_ICONS
export const NOTICE_ICONS = { info: Info, passing, warning, critical }

interface NoticeProps {
  tone?: keyof typeof NOTICE_ICONS | undefined
  title?: ComponentChildren
  actions?: ComponentChildren
  children?: ComponentChildren
}

export function Notice({ tone: wanted = 'info', title, actions, children }: NoticeProps) {
  const tone = useStale() && wanted === 'passing' ? 'info' : wanted
  return (
    <div class={`callout tone-${tone}`} role={tone === 'critical' ? 'alert' : 'status'}>
      <Icon of={NOTICE_ICONS[tone]} />
      <div class="callout-text">
        {title && <strong class="callout-title">{title}</strong>}
        {children}
      </div>
      {actions && <div class="actions">{actions}</div>}
    </div>
  )
}

interface EmptyProps {
  title: string
  icon?: IconType | undefined
  /** The read that came back empty. If ACLs hid its results, that is shown instead. */
  live?: { readonly failure: string | undefined; readonly filtered?: boolean } | undefined
  /** The ACL rules without which the read is empty. */
  needs?: string | undefined
  /** A shell command that creates the first item. */
  command?: string | undefined
  actions?: ComponentChildren
  /** What would be here, and how to add it. */
  children?: ComponentChildren
}

export function Empty({ title, icon = Inbox, live, needs, command, actions, children }: EmptyProps) {
  const isAnonymous = usePreference('token') === ''
  // The agent does not tell anonymous callers whether it filtered a result. One who may create items may see them.
  if (live !== undefined && (live.filtered || (settings.acl && isAnonymous && !actions)))
    return <Forbidden reason={needs} />
  return (
    <div class="empty">
      <span class="empty-icon">
        <Icon of={icon} />
      </span>
      <p class="empty-title">{title}</p>
      {children && <div class="empty-text">{children}</div>}
      {command && <code class="empty-command">{command}</code>}
      {actions && <div class="actions">{actions}</div>}
    </div>
  )
}

/** @param clears the query parameters that the button removes; by default all but the order */
export function NoMatch({ clears }: { clears?: readonly string[] }) {
  const texts = useCommonTexts()
  const { query } = useContext(RouteContext)
  const names = clears ?? [...query.keys()].filter((name) => name !== 'sort')
  const clear = () => updateQuery(Object.fromEntries(names.map((name) => [name, ''])))
  return (
    <Empty icon={SearchX} title={texts.noMatch} actions={<Button onClick={clear}>{texts.clearFilters}</Button>}>
      {texts.noMatchHelp}
    </Empty>
  )
}

/** @param reason the agent's message, or the permission that is needed */
export function Forbidden({ reason }: { reason?: string | undefined }) {
  const texts = useCommonTexts()
  const isAnonymous = usePreference('token') === ''
  return (
    <Empty
      icon={LockKeyhole}
      title={isAnonymous ? texts.loginNeeded : texts.denied}
      command={isAnonymous ? undefined : reason}
      actions={
        <Button kind="primary" onClick={openLogin}>
          {isAnonymous ? texts.logIn : texts.otherToken}
        </Button>
      }
    >
      {isAnonymous ? texts.loginNeededHelp : texts.deniedHelp}
    </Empty>
  )
}

/** A placeholder that fades in only if loading takes a noticeable time. */
export function Loading() {
  const texts = useCommonTexts()
  return (
    <div class="loading" aria-busy="true">
      <span class="unseen">{texts.loading}</span>
      <i />
      <i />
      <i />
    </div>
  )
}
