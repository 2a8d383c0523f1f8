/** The menu of a key or folder: export, import, rename, copy and delete. */
import { ChevronDown, Copy, Download, type LucideIcon, PenLine, Trash2, Upload } from 'lucide-preact'
import { useRef, useState } from 'preact/hooks'
import { textOfFile } from '../../../src/base/text/file-text.ts'
import { download } from '../../components/download.ts'
import {
  Checkbox,
  confirm,
  Icon,
  NameList,
  Notice,
  Popover,
  TextField,
  toast,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { useRequest } from '../../components/use-request.ts'
import { hasUnsaved, navigate } from '../../router.ts'
import { linkToKey } from '../kv-links.ts'
import { kvAgent } from './agent.ts'
import { deleteByName, reporting } from './deletion.tsx'
import { exported, type Key, readExported } from './exports.ts'
import { FormDialog } from './form-dialog.tsx'
import { baseName, type KvProps } from './frame.tsx'
import { commonFolder, isFolder, parentOf } from './paths.ts'
import { agentClock } from './requests.ts'
import { useTexts } from './texts.ts'
import { garbledNames, moveKeys, renamed, treeOf, writeKeys } from './trees.ts'

type Item = [label: string, icon: LucideIcon, run: () => unknown]

interface TreeActionsProps extends KvProps {
  mayWrite: boolean
  /** A part of the folder is a read-only copy. */
  holdsCopy?: boolean
}

export function TreeActions({ datacenter, name, mayWrite, holdsCopy }: TreeActionsProps) {
  const texts = useTexts()
  const common = useCommonTexts()
  const [open, setOpen] = useState<'rename' | 'copy' | Key[]>()
  const file = useRef<HTMLInputElement>(null)
  const read = () => treeOf(kvAgent(datacenter), name)
  const exportTree = async () => {
    let isFiltered = false
    const pairs = await treeOf(
      kvAgent(datacenter, () => {
        isFiltered = true
      }),
      name,
    )
    if (
      isFiltered &&
      !(await confirm({ title: `${texts.export} ${name}`, body: texts.filtered, action: texts.export }))
    )
      return
    download(`${name.replaceAll('/', '-') || 'kv-'}export.json`, exported(pairs))
  }
  const downloadValue = async () => download(baseName(name), (await read())[0]?.Value ?? '')
  const remove = async () => {
    if (await deleteByName(datacenter, name)) navigate(linkToKey(datacenter, parentOf(name)))
  }
  const mayRemove = mayWrite && name !== '' && !holdsCopy
  const items: (Item | false)[] = [
    isFolder(name)
      ? [texts.export, Download, () => reporting(exportTree)]
      : [texts.download, Download, () => reporting(downloadValue)],
    mayWrite && isFolder(name) && [texts.import, Upload, () => file.current!.click()],
    mayRemove && [texts.rename, PenLine, () => setOpen('rename')],
    mayWrite && name !== '' && [texts.copy, Copy, () => setOpen('copy')],
    mayRemove && isFolder(name) && [texts.deleteThisFolder, Trash2, remove],
  ]
  const onFile = ({ currentTarget }: { currentTarget: HTMLInputElement }) => {
    const chosen = currentTarget.files?.[0]
    currentTarget.value = ''
    if (chosen === undefined) return
    void reporting(async () => setOpen(readExported(textOfFile(new Uint8Array(await chosen.arrayBuffer())))))
  }
  const onClose = () => setOpen(undefined)
  const button = (
    <>
      {common.actions}
      <Icon of={ChevronDown} />
    </>
  )
  return (
    <>
      <Popover button={button}>
        {(close) =>
          items
            .filter((item) => item !== false)
            .map(([label, icon, run]) => (
              <button key={label} type="button" class="menu-item" onClick={() => [close(), run()]}>
                <Icon of={icon} />
                {label}
              </button>
            ))
        }
      </Popover>
      <input ref={file} type="file" accept=".json,application/json" hidden onChange={onFile} />
      {Array.isArray(open) && <ImportDialog datacenter={datacenter} keys={open} onClose={onClose} />}
      {typeof open === 'string' && <MoveDialog datacenter={datacenter} name={name} kind={open} onClose={onClose} />}
    </>
  )
}

function ImportDialog({ datacenter, keys, onClose }: { datacenter: string; keys: Key[]; onClose(): void }) {
  const texts = useTexts()
  const [overwrite, setOverwrite] = useState(false)
  const run = async () => {
    const now = await agentClock()
    const current = keys.filter(({ ExpiresAt }) => !ExpiresAt || Date.parse(ExpiresAt) > now)
    const { done, skipped } = await writeKeys(kvAgent(datacenter), agentClock, current, overwrite)
    const expired = keys.length - current.length
    const notes = [skipped.length > 0 && texts.existing(skipped), expired > 0 && texts.expired(expired)].filter(Boolean)
    toast([texts.imported(done), ...notes].join(' '), { tone: notes.length > 0 ? 'critical' : 'passing' })
  }
  const existing = useRequest(overwrite ? datacenter : undefined, async (signal) => {
    const names = new Set(keys.map(({ Key }) => Key))
    const { value } = await kvAgent(datacenter).kv.keys(commonFolder([...names]), { signal })
    return value.filter((key) => names.has(key))
  })
  const isChecking = overwrite && existing.value === undefined && existing.failure === undefined
  return (
    <FormDialog
      title={texts.importQuestion(keys.length)}
      action={texts.import}
      invalid={isChecking}
      run={run}
      onClose={onClose}
    >
      <p>{texts.importHelp(keys.map(({ Key }) => Key))}</p>
      <Checkbox label={texts.overwrite} checked={overwrite} onChange={setOverwrite} />
      {existing.value && <NameList title={texts.overwritten} items={existing.value} />}
      {existing.failure && (
        <Notice tone="warning" title={texts.overwrittenUnknown}>
          {existing.failure}
        </Notice>
      )}
    </FormDialog>
  )
}

function MoveDialog({ datacenter, name, kind, onClose }: KvProps & { kind: 'rename' | 'copy'; onClose(): void }) {
  const texts = useTexts()
  const [typed, setTyped] = useState(name)
  const hidden = useRequest(`${datacenter}/${name}`, async (signal) => {
    let isFiltered = false
    if (isFolder(name))
      await kvAgent(datacenter, () => {
        isFiltered = true
      }).kv.keys(name, { signal })
    return isFiltered
  })
  // A key that is moved to a folder keeps its last part.
  const to = isFolder(name) ? typed.replace(/[^/]$/, '$&/') : typed + (typed.endsWith('/') ? baseName(name) : '')
  const isInside = isFolder(name) && to !== name && to.startsWith(name)
  const error = to.startsWith('/') ? texts.leadingSlash : isInside ? texts.intoItself : undefined
  const run = async () => {
    if (hasUnsaved()) throw new Error(texts.saveFirst)
    const consul = kvAgent(datacenter)
    const rename = { from: name, to, keepSource: kind === 'copy' }
    const pairs = await treeOf(consul, name)
    // A link to a name that is not UTF-8 leads to no key.
    const garbled = pairs.length === 0 && name.includes('\ufffd') ? [name] : await garbledNames(consul, pairs)
    if (garbled.length > 0) throw new Error(texts.notUtf8(garbled))
    const locked = pairs.filter(({ Session }) => Session).map(({ Key }) => Key)
    if (kind === 'rename' && locked.length > 0) throw new Error(texts.lockedKeys(locked))
    const taken = new Set(
      isFolder(to) ? (await consul.kv.keys(to)).value : (await treeOf(consul, to)).map(({ Key }) => Key),
    )
    const present = pairs.map(({ Key }) => renamed(Key, rename)).filter((key) => taken.has(key))
    if (present.length > 0) throw new Error(texts.targetsExist(present))
    const { done, skipped } = await moveKeys(consul, agentClock, pairs, rename)
    if (skipped.length > 0) throw new Error(texts.notMoved(done, skipped))
    toast(texts.moved[kind](done))
    navigate(linkToKey(datacenter, to))
  }
  const isChecking = hidden.value === undefined && hidden.failure === undefined
  const invalid = isChecking || to === '' || to === name || error !== undefined
  return (
    <FormDialog title={`${texts[kind]} ${name}`} action={texts[kind]} invalid={invalid} run={run} onClose={onClose}>
      <TextField
        label={texts.newName}
        trims
        help={texts.moveHelp}
        error={error}
        mono
        autofocus
        value={typed}
        onChange={setTyped}
      />
      {hidden.value && <Notice tone="warning">{texts.filtered}</Notice>}
    </FormDialog>
  )
}
