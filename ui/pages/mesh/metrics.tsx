/** Proxy metrics: summary stats, and a chart of the last minutes. */

import { maxOf } from '../../../src/base/data/lists.ts'
import type { Series, Stat } from '../../metrics/types.ts'
import { useTexts } from './texts.ts'

const WIDTH = 320
const HEIGHT = 72
/** Maximum number of stats shown. */
const STATS_MAX = 4
/** Labels of error series, which are highlighted. */
const IS_BAD = /error|fail/i

export function Stats({ stats }: { stats: readonly Stat[] }) {
  const known: Readonly<Record<string, readonly [short: string, long: string] | undefined>> = useTexts().metrics.known
  if (stats.length === 0) return null
  return (
    <dl class="topology-stats">
      {stats.slice(0, STATS_MAX).map(({ label, desc, value }) => {
        const [short, long] = (desc === '' ? known[label] : undefined) ?? [label, textOf(desc)]
        return (
          <div key={label} title={long}>
            <dt>{short}</dt>
            <dd>{value}</dd>
          </div>
        )
      })}
    </dl>
  )
}

/** Custom providers write descriptions in HTML. */
function textOf(html: string): string {
  return new DOMParser().parseFromString(html, 'text/html').body.textContent ?? ''
}

/** A stacked area chart, with the first series at the bottom. */
export function SeriesChart({ series }: { series: Series }) {
  const texts = useTexts()
  const labels = Object.keys(series.labels).filter((label) => label !== 'Total')
  const { data, unitSuffix } = series
  const first = data[0]?.time ?? 0
  const span = Math.max((data.at(-1)?.time ?? 0) - first, 1)
  const heights = data.map((point) => labels.map((_, at) => sum(labels.slice(0, at + 1).map((each) => point[each]))))
  const max = maxOf(heights.flat(), Number.MIN_VALUE)
  const x = (at: number) => (((data[at]!.time! - first) / span) * WIDTH).toFixed(1)
  const y = (value: number) => (HEIGHT - (value / max) * (HEIGHT - 4)).toFixed(1)
  const edge = (layer: number) => heights.map((own, at) => `${x(at)},${y(layer < 0 ? 0 : own[layer]!)}`)
  const now = (label: string) => `${texts.metrics.short(data.at(-1)?.[label] ?? 0)}${unitSuffix}`
  const nameOf = (label: string) => (texts.metrics.series as Record<string, string | undefined>)[label] ?? label
  const summary = labels.map((label) => `${nameOf(label)} ${now(label)}`).join(', ')
  return (
    <figure class="topology-series">
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} role="img" aria-label={`${texts.metrics.period}: ${summary}`}>
        <title>{texts.metrics.period}</title>
        {labels.map((label, layer) => (
          <polygon
            key={label}
            class={IS_BAD.test(label) ? 'bad' : `layer${layer % 2}`}
            points={[...edge(layer), ...edge(layer - 1).reverse()].join(' ')}
          />
        ))}
      </svg>
      <figcaption>
        {labels.map((label, layer) => (
          <span key={label} title={series.labels[label]}>
            <i class={IS_BAD.test(label) ? 'bad' : `layer${layer % 2}`} /> {nameOf(label)} <strong>{now(label)}</strong>
          </span>
        ))}
      </figcaption>
    </figure>
  )
}

function sum(values: readonly (number | undefined)[]): number {
  return values.reduce<number>((all, value) => all + (Number(value) || 0), 0)
}
