/** The peers of the agent's datacenter, failing ones first, with since when and why. */

import { KeyRound, Network, Plug } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { Peering } from '../../../src/api/index.ts'
import { healthOfPeering } from '../../../src/api/overview/assess.ts'
import {
  Button,
  type Column,
  Empty,
  Filter,
  LiveValue,
  NoMatch,
  PageHeader,
  RelativeTime,
  RowName,
  SearchBox,
  Table,
  Toolbar,
  useCommonTexts,
  useFacets,
  useQuery,
} from '../../components/kit/index.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo } from '../../router.ts'
import { settings } from '../../settings.ts'
import { EstablishDialog, GenerateDialog } from './dialogs.tsx'
import { isState, STATES, urgencyOf } from './model.ts'
import { PeerState } from './state.tsx'
import { useTexts } from './texts.ts'
import { usePeerings } from './use-peerings.ts'

export function PeerList() {
  const texts = useTexts()
  const live = usePeerings()
  const mayWrite = usePermission(settings.datacenter, 'peering', 'write')
  const [dialog, setDialog] = useState<'generate' | 'establish'>()
  const close = () => setDialog(undefined)
  return (
    <>
      <PageHeader
        title={texts.title}
        description={texts.intro}
        actions={
          mayWrite && (
            <>
              <Button icon={Plug} onClick={() => setDialog('establish')}>
                {texts.establish}
              </Button>
              <Button kind="primary" icon={KeyRound} onClick={() => setDialog('generate')}>
                {texts.generate}
              </Button>
            </>
          )
        }
      />
      <LiveValue live={live}>
        {(all) =>
          all.length > 0 ? (
            <PeerTable all={all} />
          ) : (
            <Empty icon={Network} title={texts.none} command="consul peering generate-token -name other">
              {texts.noneHelp}
            </Empty>
          )
        }
      </LiveValue>
      {dialog === 'generate' && <GenerateDialog onClose={close} />}
      {dialog === 'establish' && <EstablishDialog onClose={close} />}
    </>
  )
}

const FACETS = { state: { valuesOf: ({ State }: Peering) => [State.toLowerCase()] } }

function PeerTable({ all }: { all: readonly Peering[] }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const search = useQuery('filter').trim().toLowerCase()
  const matches = ({ Name, ID, Remote }: Peering) =>
    [Name, ID, Remote?.Datacenter].some((text) => text?.toLowerCase().includes(search))
  const { rows, counts } = useFacets(all, matches, FACETS)
  const counted = (id: 'ImportedServices' | 'ExportedServices', header: string): Column<Peering> => {
    const count = ({ StreamStatus }: Peering) => StreamStatus?.[id]?.length ?? 0
    return { id, header, width: '7rem', align: 'end', sortBy: count, cell: count }
  }
  const columns: Column<Peering>[] = [
    {
      id: 'Name',
      header: common.name,
      width: '22%',
      sortBy: ({ Name }) => Name,
      cell: ({ Name, Remote }) => (
        <RowName
          href={linkTo(settings.datacenter, ['peers', Name])}
          detail={Remote?.Datacenter && `${texts.datacenter} ${Remote.Datacenter}`}
        >
          {Name}
        </RowName>
      ),
    },
    { id: 'State', header: texts.state, sortBy: urgencyOf, cell: (each) => <StateCell peering={each} /> },
    counted('ImportedServices', texts.imported),
    counted('ExportedServices', texts.exported),
    {
      id: 'heartbeat',
      header: texts.heartbeat,
      width: '10rem',
      cell: ({ StreamStatus }) =>
        StreamStatus?.LastHeartbeat ? <RelativeTime time={StreamStatus.LastHeartbeat} /> : '–',
    },
  ]
  return (
    <>
      <Toolbar count={[rows.length, all.length]}>
        <SearchBox placeholder={texts.searchHelp} />
        <Filter
          name="state"
          label={texts.state}
          options={STATES.map((each) => ({
            value: each.toLowerCase(),
            label: texts.states[each],
            count: counts.state.get(each.toLowerCase()) ?? 0,
          }))}
        />
      </Toolbar>
      <Table
        label={texts.title}
        rows={rows}
        columns={columns}
        keyOf={({ ID }) => ID}
        defaultSort="State:asc"
        wrap
        toneOf={(each) => (['critical', 'warning'] as const).find((tone) => tone === healthOfPeering(each))}
        empty={<NoMatch />}
      />
    </>
  )
}

function StateCell({ peering }: { peering: Peering }) {
  const texts = useTexts()
  const { State, StreamStatus: { FailingSince, LastError } = {} } = peering
  const why = LastError || (isState(State) && texts.stateHelp[State])
  return (
    <div>
      <PeerState peering={peering} />
      {FailingSince && (
        <span class="quiet">
          {' · '}
          <RelativeTime time={FailingSince} />
        </span>
      )}
      {why && <p class="quiet small">{why}</p>}
    </div>
  )
}
