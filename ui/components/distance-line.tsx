/** Plots the other nodes on a line by round-trip time, to show the distribution and outliers. */
import type { Neighbour } from '../distances.ts'
import { useTexts } from '../texts/index.ts'

const WIDTH = 600
const HEIGHT = 56
const MARGIN = 10
const LINE_Y = 28

export function DistanceLine({ neighbours }: { neighbours: readonly Neighbour[] }) {
  const texts = useTexts()
  const nearest = neighbours[0]
  const farthest = neighbours.at(-1)
  const median = neighbours[Math.floor(neighbours.length / 2)]
  if (nearest === undefined || farthest === undefined || median === undefined) return null
  const x = (ms: number) => MARGIN + (ms / (farthest.ms || 1)) * (WIDTH - 2 * MARGIN)
  const formatMs = (ms: number) => `${ms.toFixed(ms < 10 ? 2 : 0)} ms`
  return (
    <figure>
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} class="distances" role="img" aria-label={texts.nodes.distances}>
        <title>{texts.nodes.distances}</title>
        <line x1={MARGIN} x2={WIDTH - MARGIN} y1={LINE_Y} y2={LINE_Y} />
        {neighbours.map(({ node, ms }) => (
          <circle key={node} cx={x(ms)} cy={LINE_Y} r="5">
            <title>{`${node}: ${formatMs(ms)}`}</title>
          </circle>
        ))}
      </svg>
      <figcaption class="quiet">
        {texts.nodes.distanceSummary(
          `${nearest.node} (${formatMs(nearest.ms)})`,
          formatMs(median.ms),
          `${farthest.node} (${formatMs(farthest.ms)})`,
        )}
      </figcaption>
    </figure>
  )
}
