/** Explains why there is no history, and turns it on. */
import { History } from 'lucide-preact'
import { useState } from 'preact/hooks'
import { Button, Empty, Notice, TextField } from '../../components/kit/index.ts'
import { usePermissionState } from '../../permissions.ts'
import { kvAgent } from './agent.ts'
import { parseDurationMs } from './draft.ts'
import { FormDialog } from './form-dialog.tsx'
import type { KvProps } from './frame.tsx'
import { useHistoryTexts } from './history-texts.ts'
import { isFolder, parentOf } from './paths.ts'

export function HistoryUnsupported({ reason }: { reason: string }) {
  const texts = useHistoryTexts()
  return (
    <Empty icon={History} title={texts.unsupported}>
      <p>{texts.unsupportedHelp}</p>
      <p class="small">{reason}</p>
    </Empty>
  )
}

/** @param compact a notice above the versions that remain, instead of an empty state */
export function HistoryOff({ datacenter, name, compact, onChange }: KvProps & { compact: boolean; onChange(): void }) {
  const texts = useHistoryTexts()
  const mayEnable = usePermissionState(datacenter, 'operator', 'write')
  const [isOpen, setOpen] = useState(false)
  const folder = isFolder(name) ? name : parentOf(name)
  const title = isFolder(name) ? texts.offForFolder : texts.offForKey
  const help = `${texts.offHelp} ${mayEnable === false ? texts.needsOperator : ''}`
  const button = mayEnable && (
    <Button kind="primary" small={compact} onClick={() => setOpen(true)}>
      {texts.turnOn}
    </Button>
  )
  const command = /^\w[\w./-]*$|^$/.test(folder) ? `consul kv retention -age=30d ${folder || '/'}` : undefined
  return (
    <>
      {compact ? (
        <Notice title={title} actions={button}>
          {help}
        </Notice>
      ) : (
        <Empty icon={History} title={title} command={command} actions={button}>
          {help}
        </Empty>
      )}
      {isOpen && <RuleDialog datacenter={datacenter} name={folder} onSet={onChange} onClose={() => setOpen(false)} />}
    </>
  )
}

function RuleDialog({ datacenter, name, onSet, onClose }: KvProps & { onSet(): void; onClose(): void }) {
  const texts = useHistoryTexts()
  const [prefix, setPrefix] = useState(name)
  const [versions, setVersions] = useState('20')
  const [age, setAge] = useState('30d')
  const ageMs = parseDurationMs(age)
  const isBadVersions = !/^\d{1,9}$/.test(versions) || Number(versions) < 2
  const isBadAge = age !== '' && ageMs === undefined
  const run = async () => {
    const { retention } = kvAgent(datacenter).kv
    // Replacing a rule could drop versions. One that keeps a single version has none.
    const existing = (await retention.list()).value.find(({ Prefix }) => Prefix === prefix)
    if (existing !== undefined && existing.Versions !== 1) throw new Error(texts.ruleExists)
    await retention.set(prefix, { versions: Number(versions), ageMs })
    onSet()
  }
  return (
    <FormDialog
      title={texts.turnOn}
      action={texts.enable}
      invalid={isBadVersions || isBadAge}
      run={run}
      onClose={onClose}
    >
      <p>{texts.ruleHelp}</p>
      <TextField label={texts.prefix} trims help={texts.prefixHelp} mono value={prefix} onChange={setPrefix} />
      <div class="form-row">
        <TextField
          label={texts.versionsPerKey}
          error={isBadVersions ? texts.badVersions : undefined}
          value={versions}
          onChange={setVersions}
        />
        <TextField
          label={texts.age}
          help={texts.ageHelp}
          error={isBadAge ? texts.ageHelp : undefined}
          value={age}
          onChange={setAge}
        />
      </div>
    </FormDialog>
  )
}
