/** Badges, tags and health indicators. A status has a shape and a label, and never relies on colour alone. */
import { CircleCheck, CircleDashed, CircleHelp, createLucideIcon, TriangleAlert } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { classes, Icon, type IconType } from './icon.tsx'
import { useStale } from './stale.ts'
import { useCommonTexts } from './texts.ts'

export type Health = 'critical' | 'warning' | 'passing' | 'none'
export type Tone = 'neutral' | 'accent' | 'passing' | 'warning' | 'critical'

/** The only filled icon, so that it stands out in a list also without colour. */
const Critical = createLucideIcon('critical', [
  ['path', { key: 'sign', class: 'icon-solid', d: 'M8.2 2.5h7.6l5.7 5.7v7.6l-5.7 5.7H8.2l-5.7-5.7V8.2z' }],
  ['path', { key: 'cross', class: 'icon-on-solid', d: 'm15.5 8.5-7 7m0-7 7 7' }],
])

export const HEALTH_ICONS: Readonly<Record<Health, IconType>> = {
  critical: Critical,
  warning: TriangleAlert,
  passing: CircleCheck,
  none: CircleDashed,
}

interface BadgeProps {
  tone?: Tone | undefined
  icon?: IconType | undefined
  title?: string | undefined
  children: ComponentChildren
}

export function Badge({ tone = 'neutral', icon, title, children }: BadgeProps) {
  const isDoubtful = useStale() && tone === 'passing'
  return (
    <span class={`badge tone-${isDoubtful ? 'neutral' : tone}`} title={title}>
      {icon && <Icon of={icon} />}
      <span class="truncate">{children}</span>
    </span>
  )
}

interface StatusProps {
  health: Health
  /** Replaces the health's icon, for example for an unreachable node. */
  icon?: IconType | undefined
  /** Shows the label only to screen readers and as a tooltip: `true` always, `narrow` in a narrow table. */
  compact?: boolean | 'narrow' | undefined
  title?: string | undefined
  /** The label; by default the name of the health. */
  children?: ComponentChildren
}

export function Status({ health, icon, compact, title, children }: StatusProps) {
  const texts = useCommonTexts.current()
  const label = children ?? texts.healths[health]
  const isDoubtful = useStale() && health === 'passing'
  return (
    <span
      class={classes('status', `status-${isDoubtful ? 'none' : health}`, compact === 'narrow' && 'status-narrow')}
      title={isDoubtful ? texts.lastKnown : (title ?? (compact && typeof label === 'string' ? label : undefined))}
    >
      <Icon of={isDoubtful ? CircleHelp : (icon ?? HEALTH_ICONS[health])} />
      <span class={compact === true ? 'unseen' : 'status-label'}>{label}</span>
      {isDoubtful && <span class="unseen"> ({texts.lastKnown})</span>}
    </span>
  )
}

/** @param max how many to show; the others are counted, and listed in a tooltip */
export function TagList({ tags, max = Infinity }: { tags: readonly string[] | null | undefined; max?: number }) {
  const all = [...new Set(tags)]
  if (all.length === 0) return null
  return (
    <span class="tag-list">
      {all.slice(0, max).map((tag) => (
        <span class="tag truncate" key={tag} title={tag}>
          {tag}
        </span>
      ))}
      {all.length > max && (
        <span class="tag-more" title={all.slice(max).join(', ')}>
          +{all.length - max}
        </span>
      )}
    </span>
  )
}
