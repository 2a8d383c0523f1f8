/** Health status indicators. Each has a label, a shape and a colour, so that it does not rely on any one of them. */
import { useTexts } from '../texts/index.ts'

export type Health = 'critical' | 'warning' | 'passing' | 'none'

const MARKS: Record<Health, string> = { critical: '✕', warning: '!', passing: '✓', none: '–' }

/** Worst first. */
export const HEALTHS: readonly Health[] = ['critical', 'warning', 'passing', 'none']

export function worst(counts: HealthCounts): Health {
  if (counts.critical > 0) return 'critical'
  if (counts.warning > 0) return 'warning'
  return counts.passing > 0 ? 'passing' : 'none'
}

export interface HealthCounts {
  passing: number
  warning: number
  critical: number
}

/** Summarizes a set of checks: the worst status as an icon, with the counts in its tooltip. */
export function HealthOf({ counts }: { counts: HealthCounts }) {
  const texts = useTexts()
  const parts = (['critical', 'warning', 'passing'] as const).filter((state) => counts[state] > 0)
  const title = parts.map((state) => texts.health.counted(counts[state], texts.health[state])).join(', ')
  return <HealthMark health={worst(counts)} title={title || texts.health.none} />
}

export function HealthMark({ health, title }: { health: Health; title?: string }) {
  const texts = useTexts()
  const label = title ?? texts.health[health]
  return (
    <span class={`mark ${health}`} role="img" aria-label={label} title={label}>
      {MARKS[health]}
    </span>
  )
}
