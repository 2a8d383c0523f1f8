/** Intentions page: which mesh services may connect to each other. */
import { useState } from 'preact/hooks'
import type { Intention } from '../../../src/api/index.ts'
import { agentOf } from '../../agent.ts'
import { ActionButton, ActionError, useAction } from '../../components/action.tsx'
import { LiveValue } from '../../components/live-value.tsx'
import { Search } from '../../components/search.tsx'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo, type Route } from '../../router.ts'
import { useTexts } from '../../texts/index.ts'

type Action = 'allow' | 'deny'

export default function Intentions({ route }: { route: Route }) {
  const texts = useTexts()
  const live = useLive<Intention[]>(`/v1/connect/intentions?dc=${encodeURIComponent(route.datacenter)}`)
  const mayWrite = usePermission(route.datacenter, 'intention', 'write', '*')
  const filter = (route.query.get('filter') ?? '').toLowerCase()
  return (
    <>
      <h1>{texts.nav.intentions}</h1>
      <div class="tools">
        <Search value={route.query.get('filter') ?? ''} help={texts.intentions.searchHelp} />
      </div>
      {mayWrite ? <NewIntention route={route} /> : null}
      <LiveValue live={live}>
        {(intentions) => {
          const found = intentions.filter(({ SourceName, DestinationName }) =>
            `${SourceName} ${DestinationName}`.toLowerCase().includes(filter),
          )
          if (found.length === 0)
            return <p class="quiet">{filter === '' ? texts.common.nothing : texts.common.noMatch}</p>
          return (
            <div class="scrolls">
              <table>
                <thead>
                  <tr>
                    <th>{texts.intentions.source}</th>
                    <th>{texts.intentions.destination}</th>
                    <th>{texts.intentions.action}</th>
                    <th>{texts.intentions.precedence}</th>
                    <th>{texts.common.description}</th>
                    <th>
                      <span class="unseen">{texts.common.edit}</span>
                    </th>
                  </tr>
                </thead>
                <tbody>
                  {found.map((intention) => (
                    <IntentionRow
                      key={`${intention.SourceName}>${intention.DestinationName}`}
                      route={route}
                      intention={intention}
                      mayWrite={mayWrite}
                    />
                  ))}
                </tbody>
              </table>
            </div>
          )
        }}
      </LiveValue>
    </>
  )
}

function IntentionRow({ route, intention, mayWrite }: { route: Route; intention: Intention; mayWrite: boolean }) {
  const texts = useTexts()
  const { SourceName, DestinationName, Action, Permissions, Precedence, Description } = intention
  const entry = linkTo(route.datacenter, ['config', 'service-intentions', DestinationName])
  const other: Action = Action === 'allow' ? 'deny' : 'allow'
  const intentions = () => agentOf(route.datacenter).intention
  return (
    <tr>
      <td>{SourceName}</td>
      <td>{DestinationName}</td>
      <td class={Action === 'allow' ? 'passing' : 'critical'}>
        {Permissions?.length ? <a href={entry}>{texts.intentions.byRequest}</a> : texts.intentions[Action]}
      </td>
      <td>{Precedence}</td>
      <td>{Description}</td>
      <td class="tools">
        {mayWrite ? (
          <>
            {Permissions?.length ? null : (
              <ActionButton
                perform={() => intentions().upsert(SourceName, DestinationName, { Action: other, Description })}
              >
                {texts.intentions[other]}
              </ActionButton>
            )}
            <ActionButton
              kind="danger"
              question={texts.common.deleteQuestion}
              perform={() => intentions().deleteExact(SourceName, DestinationName)}
            >
              {texts.common.delete}
            </ActionButton>
          </>
        ) : null}
      </td>
    </tr>
  )
}

function NewIntention({ route }: { route: Route }) {
  const texts = useTexts()
  const [source, setSource] = useState('')
  const [destination, setDestination] = useState('')
  const [action, setAction] = useState<Action>('allow')
  const submit = useAction()
  const services = useLive<Record<string, string[]>>(`/v1/catalog/services?dc=${encodeURIComponent(route.datacenter)}`)
  return (
    <form
      class="tools"
      onSubmit={(event) => {
        event.preventDefault()
        void submit
          .run(() => agentOf(route.datacenter).intention.upsert(source, destination, { Action: action }))
          .then((ok) => {
            if (!ok) return
            setSource('')
            setDestination('')
          })
      }}
    >
      <datalist id="service-names">
        {['*', ...Object.keys(services.value ?? {})].map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <input
        list="service-names"
        aria-label={texts.intentions.source}
        placeholder={texts.intentions.source}
        value={source}
        onInput={(event) => setSource(event.currentTarget.value)}
      />
      <select
        aria-label={texts.intentions.action}
        value={action}
        onChange={(event) => setAction(event.currentTarget.value as Action)}
      >
        <option value="allow">{texts.intentions.allow}</option>
        <option value="deny">{texts.intentions.deny}</option>
      </select>
      <input
        list="service-names"
        aria-label={texts.intentions.destination}
        placeholder={texts.intentions.destination}
        value={destination}
        onInput={(event) => setDestination(event.currentTarget.value)}
      />
      <button type="submit" class="primary" disabled={source === '' || destination === '' || submit.busy}>
        {texts.common.create}
      </button>
      <ActionError action={submit} />
    </form>
  )
}
