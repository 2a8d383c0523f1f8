/** Prepared query pages: create, edit and execute. */
import { useState } from 'preact/hooks'
import type { PreparedQuery, QueryResult } from '../../src/api/index.ts'
import { agentOf } from '../agent.ts'
import { ActionButton } from '../components/action.tsx'
import { Document } from '../components/document.tsx'
import { LiveValue } from '../components/live-value.tsx'
import { useLive } from '../live.ts'
import { usePermission } from '../permissions.ts'
import { linkTo, navigate, type Route } from '../router.ts'
import { useTexts } from '../texts/index.ts'

const TEMPLATE: PreparedQuery = {
  Name: '',
  Service: { Service: '', OnlyPassing: true, Tags: [], Failover: { NearestN: 0, Datacenters: [] } },
  DNS: { TTL: '' },
}

/** `queries`, `queries/new` and `queries/ID`. */
export default function Queries({ route }: { route: Route }) {
  const texts = useTexts()
  const [, id] = route.path
  const live = useLive<PreparedQuery[]>(`/v1/query?dc=${encodeURIComponent(route.datacenter)}`)
  const mayWrite = usePermission(route.datacenter, 'query', 'write')
  const queries = () => agentOf(route.datacenter).query
  const list = linkTo(route.datacenter, ['queries'])
  if (id === 'new') {
    return (
      <>
        <h1>{`${texts.common.create}: ${texts.nav.queries}`}</h1>
        <Document
          label={texts.nav.queries}
          value={TEMPLATE}
          mayWrite
          save={async (query: PreparedQuery) =>
            navigate(linkTo(route.datacenter, ['queries', await queries().create(query)]), { saved: true })
          }
        />
      </>
    )
  }
  return (
    <>
      <h1>{texts.nav.queries}</h1>
      {mayWrite && !id ? (
        <div class="tools">
          <a class="button primary" href={linkTo(route.datacenter, ['queries', 'new'])}>
            {texts.common.create}
          </a>
        </div>
      ) : null}
      <LiveValue live={live}>
        {(all) => {
          const query = all.find(({ ID }) => ID === id)
          if (id && query === undefined) return <p class="quiet">{texts.common.missing}</p>
          if (query !== undefined) {
            return (
              <>
                <p>
                  <a href={list}>← {texts.nav.queries}</a>
                </p>
                <h2>{query.Name || query.ID}</h2>
                <ExecuteQuery route={route} id={query.ID!} />
                <Document
                  key={id}
                  label={query.Name || texts.nav.queries}
                  value={query}
                  mayWrite={mayWrite}
                  save={(next: PreparedQuery) => queries().update({ ...next, ID: query.ID! })}
                  remove={async () => {
                    await queries().delete(query.ID!)
                    navigate(list, { saved: true })
                  }}
                />
              </>
            )
          }
          if (all.length === 0) return <p class="quiet">{texts.common.nothing}</p>
          return (
            <ul class="plain">
              {all.map(({ ID, Name, Service }) => (
                <li key={ID}>
                  <a href={linkTo(route.datacenter, ['queries', ID!])}>{Name || ID}</a>{' '}
                  <span class="quiet">{Service.Service}</span>
                </li>
              ))}
            </ul>
          )
        }}
      </LiveValue>
    </>
  )
}

/** Executes the query and shows the result. */
function ExecuteQuery({ route, id }: { route: Route; id: string }) {
  const texts = useTexts()
  const [result, setResult] = useState<QueryResult | null>()
  return (
    <>
      <div class="tools">
        <ActionButton perform={async () => setResult(await agentOf(route.datacenter).query.execute(id))}>
          {texts.queries.run}
        </ActionButton>
      </div>
      {result ? (
        <p role="status">
          {texts.queries.result(result.Nodes.length, result.Datacenter, result.Failovers)}{' '}
          {result.Nodes.map(({ Node, Service }) => `${Service.Address || Node.Address}:${Service.Port}`).join(', ')}
        </p>
      ) : null}
    </>
  )
}
