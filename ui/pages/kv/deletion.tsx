/** Deletes keys and folders after a confirmation, and offers to undo that. */
import type { KVPair } from '../../../src/api/index.ts'
import { reasonOf } from '../../agent.ts'
import { type Confirmation, confirm, NameList, toast, useCommonTexts } from '../../components/kit/index.ts'
import { kvAgent } from './agent.ts'
import { isFolder } from './paths.ts'
import { agentClock } from './requests.ts'
import { useTexts } from './texts.ts'
import { type Outcome, PartialError, treeOf, writeKeys } from './trees.ts'

export function failureText(error: unknown): string {
  return error instanceof PartialError ? useTexts.current().partly(error.done, reasonOf(error.cause)) : reasonOf(error)
}

/** Runs an action that has no form to show its error in. */
export async function reporting<T>(action: () => Promise<T>): Promise<T | undefined> {
  try {
    return await action()
  } catch (error) {
    toast(failureText(error), { tone: 'critical' })
    return undefined
  }
}

export function reportRestored({ done, skipped }: Outcome): void {
  const texts = useTexts.current()
  if (skipped.length === 0) toast(texts.restored(done))
  else toast(`${texts.restored(done)} ${texts.existing(skipped)}`, { tone: 'critical' })
}

export function deleteQuestion({ Key, Session }: KVPair): Confirmation {
  const texts = useTexts.current()
  const body = Session ? texts.deleteLocked : texts.deleteHelp
  return { title: texts.deleteKey(Key), body, action: useCommonTexts.current().delete, danger: true }
}

/** Keys that have been created again are not overwritten. */
export function offerUndo(datacenter: string, name: string, deleted: readonly KVPair[]): void {
  const texts = useTexts.current()
  const run = async () => {
    const outcome = await reporting(() => writeKeys(kvAgent(datacenter), agentClock, deleted, false))
    if (outcome === undefined) offerUndo(datacenter, name, deleted)
    else reportRestored(outcome)
  }
  const bytes = deleted.reduce((sum, { Key, Value }) => sum + Key.length + Value.length, 0)
  const detail = useCommonTexts.current().inDatacenter(name, datacenter)
  toast(texts.deleted(deleted.length), { detail, action: { label: texts.undo, run, bytes } })
}

/** @returns whether the key or folder was deleted */
export async function deleteByName(datacenter: string, name: string): Promise<boolean> {
  const deleted = await reporting(() => (isFolder(name) ? deleteFolder : deleteKey)(datacenter, name))
  if (deleted !== undefined) offerUndo(datacenter, name, deleted)
  return deleted !== undefined
}

async function deleteKey(datacenter: string, key: string): Promise<KVPair[] | undefined> {
  const { kv } = kvAgent(datacenter)
  const pair = (await kv.get(key)).value
  if (pair === null || !(await confirm({ ...deleteQuestion(pair), datacenter }))) return undefined
  if (!(await kv.delete(key, { cas: pair.ModifyIndex }))) throw new Error(useTexts.current().changedMeanwhile(key))
  return [pair]
}

/** A recursive delete has no condition, so the folder is read right before it. New keys repeat the question. */
async function deleteFolder(datacenter: string, folder: string): Promise<KVPair[] | undefined> {
  const texts = useTexts.current()
  const consul = kvAgent(datacenter)
  let names = new Set((await consul.kv.keys(folder)).value)
  for (let help = texts.deleteHelp; ; help = texts.keysAdded) {
    const title = texts.deleteFolder(folder, names.size)
    const body = (
      <>
        <p>{help}</p>
        <NameList title={texts.keys} items={[...names]} />
      </>
    )
    const action = useCommonTexts.current().delete
    if (!(await confirm({ title, body, action, datacenter, danger: true }))) return undefined
    const pairs = await treeOf(consul, folder)
    if (pairs.every(({ Key }) => names.has(Key))) {
      await consul.kv.delete(folder, { recurse: true })
      return pairs
    }
    names = new Set(pairs.map(({ Key }) => Key))
  }
}
