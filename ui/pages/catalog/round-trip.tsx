/** The round-trip times from a node to the others, estimated from network coordinates. */
import { Timer } from 'lucide-preact'
import { useMemo } from 'preact/hooks'
import { type CoordinateEntry, roundTripMs } from '../../../src/api/index.ts'
import { Empty, LiveValue, RowName, Stat, Table, useCommonTexts } from '../../components/kit/index.ts'
import { nodeLink } from './links.ts'
import { useRead } from './reads.ts'
import { useTexts } from './texts.ts'

interface Neighbour {
  node: string
  ms: number
}

/** The other nodes of the segment, nearest first. */
function neighboursOf(node: string, entries: readonly CoordinateEntry[]): Neighbour[] {
  const own = entries.find((entry) => entry.Node === node)
  if (own === undefined) return []
  return entries
    .filter((entry) => entry.Node !== node && entry.Segment === own.Segment)
    .map((entry) => ({ node: entry.Node, ms: roundTripMs(own.Coord, entry.Coord) }))
    .sort((a, b) => a.ms - b.ms)
}

const msText = (ms: number) => `${ms.toFixed(ms < 10 ? 2 : 0)} ms`

export function RoundTripTimes({ datacenter, node }: { datacenter: string; node: string }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const live = useRead<CoordinateEntry[]>(datacenter, 'coordinate/nodes')
  const all = useMemo(() => neighboursOf(node, live.value ?? []), [node, live.value])
  const [nearest, median, farthest] = [all[0], all[Math.floor(all.length / 2)], all.at(-1)]
  return (
    <LiveValue live={live}>
      {() =>
        nearest === undefined || median === undefined || farthest === undefined ? (
          <Empty live={live} icon={Timer} title={texts.noCoordinates}>
            {texts.noCoordinatesHelp}
          </Empty>
        ) : (
          <>
            <div class="stat-grid">
              <Stat label={texts.nearest} value={msText(nearest.ms)} detail={nearest.node} />
              <Stat label={texts.median} value={msText(median.ms)} detail={texts.estimated} />
              <Stat label={texts.farthest} value={msText(farthest.ms)} detail={farthest.node} />
            </div>
            <Table
              label={texts.nodeTabs['round-trip-time']}
              rows={all}
              keyOf={(row) => row.node}
              defaultSort="Time:desc"
              columns={[
                {
                  id: 'Node',
                  header: common.node,
                  sortBy: (row) => row.node,
                  cell: (row) => <RowName href={nodeLink(datacenter, row.node)}>{row.node}</RowName>,
                },
                {
                  id: 'Share',
                  header: texts.ofFarthest,
                  hideHeader: true,
                  width: '45%',
                  cell: ({ ms }) => <i class="catalog-bar" style={{ width: `${(100 * ms) / (farthest.ms || 1)}%` }} />,
                },
                {
                  id: 'Time',
                  header: texts.time,
                  show: 'always',
                  width: '110px',
                  align: 'end',
                  sortBy: ({ ms }) => ms,
                  cell: ({ ms }) => msText(ms),
                },
              ]}
            />
          </>
        )
      }
    </LiveValue>
  )
}
