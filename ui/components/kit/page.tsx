/** The parts of a page: header, tabs, cards and lists of facts. */
import { ChevronRight } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useContext, useLayoutEffect, useRef } from 'preact/hooks'
import { classes, Icon, type IconType } from './icon.tsx'
import { RouteContext } from './query.ts'
import { useCommonTexts } from './texts.ts'

interface PageHeaderProps {
  /** The heading and the document's title. */
  title: string
  /** The pages above this one, outermost first. */
  crumbs?: readonly { label: string; href: string }[] | undefined
  badges?: ComponentChildren
  description?: ComponentChildren
  actions?: ComponentChildren
}

export function PageHeader({ title, crumbs = [], badges, description, actions }: PageHeaderProps) {
  const texts = useCommonTexts()
  const { datacenter } = useContext(RouteContext)
  const documentTitle = [title, crumbs[0]?.label, datacenter, 'Proconsul'].filter(Boolean).join(' · ')
  useLayoutEffect(() => {
    document.title = documentTitle
  }, [documentTitle])
  return (
    <div class="page-header">
      {crumbs.length > 0 && (
        <nav class="breadcrumbs" aria-label={texts.breadcrumbs}>
          {crumbs.map(({ label, href }) => (
            <span key={href}>
              <a href={href}>{label}</a>
              <Icon of={ChevronRight} />
            </span>
          ))}
        </nav>
      )}
      <div class="page-heading">
        <div class="page-title">
          <h1>{title}</h1>
          {badges}
        </div>
        {actions && <div class="actions">{actions}</div>}
      </div>
      {description && <div class="page-description">{description}</div>}
    </div>
  )
}

export interface Tab {
  label: string
  href: string
  current: boolean
  count?: number | undefined
}

/** Tabs are links, so that each has a URL. Entries that are `false` are left out. */
export function Tabs({ label, tabs }: { label: string; tabs: readonly (Tab | false)[] }) {
  const strip = useRef<HTMLElement>(null)
  const shown = tabs.filter((tab) => tab !== false)
  useLayoutEffect(() => {
    // On a phone the strip scrolls; centre the current tab.
    const current = strip.current?.querySelector<HTMLElement>('[aria-current]')
    if (current) strip.current!.scrollLeft = current.offsetLeft - (strip.current!.clientWidth - current.clientWidth) / 2
  }, [shown.find(({ current }) => current)?.href, shown.length])
  return (
    <nav class="tabs" aria-label={label} ref={strip}>
      {shown.map(({ label, href, current, count }) => (
        <a key={href} href={href} aria-current={current ? 'page' : undefined}>
          {label}
          {count !== undefined && <span class="count"> {count.toLocaleString('en')}</span>}
        </a>
      ))}
    </nav>
  )
}

interface CardProps {
  title?: ComponentChildren
  icon?: IconType | undefined
  description?: ComponentChildren
  actions?: ComponentChildren
  /** No padding, for a table or an `item-list`. */
  flush?: boolean | undefined
  children?: ComponentChildren
}

export function Card({ title, icon, description, actions, flush, children }: CardProps) {
  return (
    <section class="card">
      {title && (
        <div class="card-header">
          <div>
            <h2>
              {icon && <Icon of={icon} />}
              {title}
            </h2>
            {description && <p class="quiet">{description}</p>}
          </div>
          {actions && <div class="actions">{actions}</div>}
        </div>
      )}
      <div class={flush ? 'card-flush' : 'card-body'}>{children}</div>
    </section>
  )
}

type Fact = readonly [name: string, value: ComponentChildren]

/**
 * Name-value pairs. Those without a value are left out.
 * @param inline side by side with the names above the values, for a summary below the page header
 */
export function Facts({ facts, inline }: { facts: readonly (Fact | false)[]; inline?: boolean }) {
  const shown = facts.filter((fact): fact is Fact => fact !== false && (Boolean(fact[1]) || fact[1] === 0))
  if (shown.length === 0) return null
  return (
    <dl class={inline ? 'facts-inline' : 'facts'}>
      {shown.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

interface StatProps {
  label: string
  value: ComponentChildren
  /** A line below the value, such as a `Status`. */
  detail?: ComponentChildren
  icon?: IconType | undefined
  tone?: 'warning' | 'critical' | undefined
  href?: string | undefined
}

/** A headline figure. Put several into `<div class="stat-grid">`. */
export function Stat({ label, value, detail, icon, tone, href }: StatProps) {
  const Tag = href === undefined ? 'div' : 'a'
  return (
    <Tag class={classes('stat', tone && `stat-${tone}`)} href={href}>
      <span class="stat-label">
        {icon && <Icon of={icon} />}
        {label}
      </span>{' '}
      <span class="stat-value">{value}</span> {detail && <span class="stat-detail">{detail}</span>}
    </Tag>
  )
}
