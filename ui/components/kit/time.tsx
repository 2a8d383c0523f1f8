/** A time relative to now, such as "5 minutes ago", with the exact time as its tooltip. */
import { useEffect, useState } from 'preact/hooks'
import { useLanguage } from '../../texts/define.ts'
import { useCommonTexts } from './texts.ts'

const UNITS = [
  ['year', 365 * 86_400_000],
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1000],
] as const
/** Smaller differences may be no more than the skew between the clocks of browser and server. */
const JUST_NOW_MS = 5000

const formats = new Map<string, { relative: Intl.RelativeTimeFormat; exact: Intl.DateTimeFormat }>()

function formatsOf(language: string) {
  if (!formats.has(language)) {
    formats.set(language, {
      relative: new Intl.RelativeTimeFormat(language),
      exact: new Intl.DateTimeFormat(language, { dateStyle: 'medium', timeStyle: 'long', hourCycle: 'h23' }),
    })
  }
  return formats.get(language)!
}

/**
 * @param time an RFC 3339 time, or milliseconds since 1970
 * @param soon replaces "just now", for what has yet to happen
 */
export function RelativeTime({ time, soon }: { time: string | number | Date; soon?: string }) {
  const texts = useCommonTexts()
  const { relative, exact } = formatsOf(useLanguage())
  const [, rerender] = useState({})
  const date = new Date(time)
  const aheadMs = date.getTime() - Date.now()
  const distanceMs = Math.abs(aheadMs)
  useEffect(() => {
    const timer = setTimeout(() => rerender({}), distanceMs < 60_000 ? 1000 : 20_000)
    return () => clearTimeout(timer)
  })
  if (Number.isNaN(aheadMs)) return null
  // From two units on, so that 47 hours are not "1 day".
  const [unit, unitMs] = UNITS.find(([name, ms]) => distanceMs >= (name === 'minute' ? ms : 2 * ms)) ?? UNITS[4]
  return (
    <time dateTime={date.toISOString()} title={exact.format(date)}>
      {distanceMs < JUST_NOW_MS ? (soon ?? texts.justNow) : relative.format(Math.trunc(aheadMs / unitMs), unit)}
    </time>
  )
}
