/** What the pages that show or edit a config entry have in common. */
import type { AclAccess, ConfigEntry } from '../../../src/api/index.ts'
import { Button, Notice } from '../../components/kit/index.ts'
import { type Live, useLive } from '../../live.ts'
import { linkTo } from '../../router.ts'
import type { EntryId } from './kinds.ts'
import { useTexts } from './texts.ts'

export const labelOf = ({ kind, name }: EntryId): string => `${kind}/${name}`

export const entryLink = (datacenter: string, { kind, name }: EntryId): string =>
  linkTo(datacenter, ['config', kind, name])

export function useEntry<T = ConfigEntry>(datacenter: string, { kind, name }: EntryId): Live<T> {
  return useLive(
    `/v1/config/${encodeURIComponent(kind)}/${encodeURIComponent(name)}?dc=${encodeURIComponent(datacenter)}`,
  )
}

export function useEntries<T = ConfigEntry>(datacenter: string, kind: string): Live<T[]> {
  return useLive(`/v1/config/${kind}?dc=${encodeURIComponent(datacenter)}`)
}

/** Warns about an object that a controller owns, such as that of a Kubernetes custom resource. */
export function ManagedNotice({ meta }: { meta: Record<string, string> | null | undefined }) {
  const texts = useTexts()
  const by = meta?.['external-source']
  if (!by) return null
  return (
    <Notice tone="warning" title={texts.managed(by)}>
      {texts.managedHelp}
    </Notice>
  )
}

export function ReadOnlyNotice({ access }: { access: AclAccess | undefined }) {
  const texts = useTexts()
  if (access === undefined) return null
  const { Resource, Segment } = access
  const field = Resource === 'intention' ? 'intentions' : 'policy'
  const rule = Resource === 'mesh' ? 'mesh = "write"' : `service ${JSON.stringify(Segment)} { ${field} = "write" }`
  return <Notice title={texts.readOnly}>{texts.needs(rule)}</Notice>
}

export function ExistsNotice({ datacenter, id }: { datacenter: string; id: EntryId }) {
  const texts = useTexts()
  return (
    <Notice
      tone="critical"
      actions={
        <Button small href={entryLink(datacenter, id)}>
          {texts.openExisting}
        </Button>
      }
    >
      {texts.exists(labelOf(id))}
    </Notice>
  )
}
