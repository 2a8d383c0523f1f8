/** The fields of the intention form: the two ends of a new intention, and what any intention decides. */
import type { DiscoveryChain, Peering } from '../../../src/api/index.ts'
import { ComboField, Notice, RadioCards, TextField, useCommonTexts } from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { linkTo } from '../../router.ts'
import { knowsPeerings } from '../catalog/reads.ts'
import { useServiceNames } from '../config/primary.tsx'
import { type Draft, newPermission } from './draft.ts'
import { ACCESS_ICONS } from './labels.tsx'
import { ACCESSES, type Access, type Pair, WILDCARD } from './model.ts'
import { Rules } from './rules.tsx'
import { useTexts } from './texts.ts'

const HTTP_PROTOCOLS = ['http', 'http2', 'grpc']

interface Shared {
  datacenter: string
  pair: Pair
  errorOf(field: string): string | undefined
}

export function PairFields({ datacenter, pair, errorOf, onChange }: Shared & { onChange(pair: Pair): void }) {
  const texts = useTexts()
  const local = useServiceNames(datacenter)
  // Without `peering:read` there are no suggestions, but a peer's name can still be typed.
  const { value: peers = [] } = useLive<Peering[]>(knowsPeerings(datacenter) ? '/v1/peerings' : undefined)
  const imported = peers.find(({ Name }) => Name === pair.peer)?.StreamStatus?.ImportedServices ?? []
  const optionsOf = (names: readonly string[]) => [
    { value: WILDCARD, label: texts.allServices },
    ...names.map((value) => ({ value })),
  ]
  return (
    <div class="form-row">
      <ComboField
        label={texts.source}
        help={texts.nameHelp}
        error={errorOf('source')}
        options={optionsOf(pair.peer === '' ? local : imported)}
        value={pair.source}
        onChange={(source) => onChange({ ...pair, source })}
      />
      <ComboField
        label={texts.origin}
        help={texts.originHelp}
        placeholder={texts.local}
        error={errorOf('peer')}
        options={peers.map(({ Name }) => ({ value: Name }))}
        value={pair.peer}
        onChange={(peer) => onChange({ ...pair, peer })}
      />
      <ComboField
        label={texts.destination}
        error={errorOf('destination')}
        options={optionsOf(local)}
        value={pair.destination}
        onChange={(destination) => onChange({ ...pair, destination })}
      />
    </div>
  )
}

export function RuleFields(props: Shared & { draft: Draft; onChange(draft: Draft): void }) {
  const { datacenter, pair, draft, errorOf, onChange } = props
  const texts = useTexts()
  const common = useCommonTexts()
  const choose = (access: Access) => {
    const isFirst = access === 'app-aware' && draft.permissions.length === 0
    onChange({ ...draft, access, permissions: isFirst ? [newPermission([])] : draft.permissions })
  }
  return (
    <>
      <RadioCards
        label={texts.action}
        value={draft.access ?? ('' as Access)}
        options={ACCESSES.map((value) => ({
          value,
          icon: ACCESS_ICONS[value],
          label: texts.accesses[value],
          help: texts.accessHelp[value],
        }))}
        onChange={choose}
      />
      {errorOf('access') && (
        <p class="field-error" role="alert" tabIndex={-1} data-invalid>
          {errorOf('access')}
        </p>
      )}
      {draft.access === 'app-aware' && (
        <>
          <ProtocolNotice datacenter={datacenter} service={pair.destination} />
          <Rules
            rules={draft.permissions}
            errorOf={errorOf}
            onChange={(permissions) => onChange({ ...draft, permissions })}
          />
        </>
      )}
      <TextField
        label={common.description}
        value={draft.description}
        error={errorOf('description')}
        onChange={(description) => onChange({ ...draft, description })}
      />
    </>
  )
}

function ProtocolNotice({ datacenter, service }: { datacenter: string; service: string }) {
  const texts = useTexts()
  const url = `/v1/discovery-chain/${encodeURIComponent(service)}?dc=${encodeURIComponent(datacenter)}`
  const protocol = useLive<{ Chain: DiscoveryChain }>(['', WILDCARD].includes(service) ? undefined : url).value?.Chain
    .Protocol
  if (protocol === undefined || HTTP_PROTOCOLS.includes(protocol)) return null
  return (
    <Notice
      tone="warning"
      title={texts.needsHttp(protocol)}
      actions={
        <a href={linkTo(datacenter, ['config', 'service-defaults', service])} target="_blank" rel="noreferrer">
          service-defaults
        </a>
      }
    >
      {texts.needsHttpHelp}
    </Notice>
  )
}
