/** Reads the replicated prefixes, and marks the keys and folders that they cover. */
import { CopyCheck } from 'lucide-preact'
import type { KVReplication } from '../../../src/api/index.ts'
import { isReadOnlyCopy, overlap } from '../../../src/model/sites/kv-replication.ts'
import { Badge, Button, HEALTH_ICONS, Notice } from '../../components/kit/index.ts'
import { settings } from '../../settings.ts'
import { type OptionalLive, useOptionalRead } from '../catalog/reads.ts'
import { linkToKey } from '../kv-links.ts'
import { isFolder, parentOf } from './paths.ts'
import { useReplicationTexts } from './replication-texts.ts'

export interface Replications {
  live: OptionalLive<KVReplication[]>
  /** The prefix with which the name begins. */
  covering(name: string): KVReplication | undefined
  /** The same, if the name cannot be written here. */
  copyOf(name: string): KVReplication | undefined
  /** Whether the key, or a part of the folder, cannot be written here. */
  holdsCopy(name: string): boolean
}

/** Nothing counts as replicated while the list is unknown. The servers then still refuse a write to a copy. */
export function useReplications(datacenter: string): Replications {
  const read = useOptionalRead<KVReplication[]>(datacenter, settings.snapshot ? undefined : 'kv-replications')
  const all = read.value ?? []
  const copies = all.filter(isReadOnlyCopy)
  return {
    live: settings.snapshot ? { ...read, unsupported: true } : read,
    covering: (name) => all.find(({ Prefix }) => name.startsWith(Prefix)),
    copyOf: (name) => copies.find(({ Prefix }) => name.startsWith(Prefix)),
    holdsCopy: (name) =>
      copies.some(({ Prefix }) => (isFolder(name) ? overlap(name, Prefix) : name.startsWith(Prefix))),
  }
}

const needsAttention = ({ State, Error: error }: KVReplication) =>
  State === 'conflict' || State === 'behind' || error !== ''

export function ReplicationBadge({ replication }: { replication: KVReplication | undefined }) {
  const texts = useReplicationTexts()
  if (replication === undefined) return null
  const warns = needsAttention(replication)
  return (
    <Badge tone={warns ? 'warning' : 'accent'} icon={warns ? HEALTH_ICONS.warning : CopyCheck}>
      {texts.badges[replication.State]}
    </Badge>
  )
}

interface NoticeProps {
  datacenter: string
  replication: KVReplication | undefined
  /** The same page in another datacenter. */
  linkIn(datacenter: string): string
}

/** Says that a key or folder is a copy, or why it is none. It lacks the lag, which would be read aloud every second. */
export function CopyNotice({ datacenter, replication, linkIn }: NoticeProps) {
  const texts = useReplicationTexts()
  if (replication === undefined) return null
  const { Prefix, Source, State } = replication
  const [isCopy, warns] = [isReadOnlyCopy(replication), needsAttention(replication)]
  if (!isCopy && !warns) return null
  const folder = isFolder(Prefix) ? Prefix : parentOf(Prefix)
  const actions = (
    <>
      {isCopy && (
        <Button small href={linkIn(Source)}>
          {texts.openIn(Source)}
        </Button>
      )}
      {warns && (
        <Button small href={linkToKey(datacenter, folder, { tab: 'replication' })}>
          {texts.details}
        </Button>
      )}
    </>
  )
  return (
    <Notice tone={warns ? 'warning' : 'info'} actions={actions}>
      {isCopy && <p>{texts.readOnly(Source)}</p>}
      {State !== 'current' && <p>{texts.states[State]}</p>}
    </Notice>
  )
}
