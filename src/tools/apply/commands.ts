/** `consul export`, `diff` and `apply`. */
import { isatty } from 'node:tty'
import { TIMEOUT_MS } from '../../api/transport/timeouts.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import { isYes, readAnswer } from '../../cli/ask.ts'
import { command, type Io } from '../../cli/command.ts'
import { boolFlag, durationFlag, stringFlag, stringsFlag } from '../../cli/flag-kinds.ts'
import { CLIENT_FLAGS, type HttpFlagValues, SERVER_FLAGS } from '../../cli/http-flags.ts'
import { type PlanOptions, unreadableSecret } from './core/plan.ts'
import { Refusal, refuseIfAny } from './core/problems.ts'
import { problemText } from './core/render.ts'
import { exportTo } from './export.ts'
import { Output } from './output.ts'
import { permissionProblems } from './preflight.ts'
import { carryOut, type Invocation, prepare, verify } from './steps.ts'

const [DATACENTER_FLAG] = SERVER_FLAGS

const COMMON_FLAGS = [
  ...CLIENT_FLAGS,
  DATACENTER_FLAG,
  stringFlag('format', 'Output format: "pretty" or "json".', '"pretty"'),
  durationFlag('timeout', 'How long to wait for each response of the agent.', '1m0s'),
] as const

const PLAN_FLAGS = [
  ...COMMON_FLAGS,
  boolFlag('adopt', 'Take over the objects of the files that already exist and belong to no set.'),
  boolFlag('forget', "Let the set's objects that the files no longer have leave the set, without deleting them."),
  boolFlag('prune', "Delete the set's objects that the files no longer have."),
  boolFlag('prune-ignored', 'With -prune, also delete objects whose files Git ignores or has not checked out.'),
] as const

const LAYOUT = `    apply.hcl        name = "shop"  kv_prefixes = ["shop/"]
    kv/              one file per key, with its exact name and bytes
    policies/  roles/  auth-methods/  binding-rules/  config/  queries/
    failovers/  replicated-prefixes/
                     one HCL or JSON file per object`

const diff = command({
  usage: 'consul diff [options] DIR',
  about: `Shows how the cluster differs from the keys, ACL objects, config entries, prepared queries, failovers and replicated prefixes in a directory, and checks everything that "consul apply" would write. It changes nothing.

    $ consul diff -prune production

The exit code is 0 if nothing differs, 2 if something does, and 1 for an error, for a change that "consul apply" would refuse, or for one that leaves a reference without its target. "consul apply -help" describes the directory.`,
  flags: [...PLAN_FLAGS, boolFlag('allow-dangling', 'Only warn of references that would have no target.')],
  run: (io, flags, args) =>
    invoke(io, flags, args, undefined, async (invocation) => {
      const { desired, live, plan, dangling } = await prepare(invocation, planOptions(flags))
      if (dangling.length > 0 && !flags['allow-dangling'])
        throw new Refusal([
          ...dangling,
          { message: 'these references would dangle. If that is intended, pass -allow-dangling' },
        ])
      for (const problem of dangling) invocation.output.warn(problemText(problem))
      // A fresh export does not differ from its cluster, although neither its objects nor its secrets are recorded.
      const secrets = live.inventories.has(desired.manifest.name) ? plan.unrecordedSecrets : []
      const adopted = flags.adopt ? plan.unowned : []
      return [plan.changes, plan.leftOver, adopted, secrets].some(({ length }) => length > 0) ? 2 : 0
    }),
})

const apply = command({
  usage: 'consul apply [options] DIR',
  about: `Makes the cluster match a directory. It checks all files, shows the changes, asks, and writes them in the order of their dependencies. "consul export" creates such a directory:

${LAYOUT}

The directory is a named set. The cluster records which objects the set has applied, and only those are changed, or deleted with -prune. To take over objects that already exist, pass -adopt.

    $ consul apply -prune production

After a failure, run the command again to finish.`,
  flags: [...PLAN_FLAGS, boolFlag('yes', 'Do not ask. Required without a terminal, and with -format=json.')],
  run: (io, flags, args) =>
    invoke(io, flags, args, 'Nothing was written.', async (invocation) => {
      const prepared = await prepare(invocation, planOptions(flags))
      const { cluster, desired, plan, records } = prepared
      invocation.output.say(undefined, { Written: [], Uncertain: [], Undo: [] })
      for (const problem of prepared.dangling) invocation.output.warn(problemText(problem))
      if (records === undefined) return 0
      refuseIfAny(plan.changes.flatMap(unreadableSecret))
      refuseIfAny(await permissionProblems(cluster, desired.manifest, plan.changes))
      if (!flags.yes) {
        if (invocation.output.isJson || !isatty(0)) throw new Refusal('there is nobody to ask: pass -yes to apply')
        process.stderr.write('Apply these changes? [y/N] ')
        if (!isYes(await readAnswer())) throw new Refusal('not confirmed')
        await verify(prepared, records)
      }
      return (await carryOut(invocation, prepared, records)) ? 0 : 1
    }),
})

const exportSet = command({
  usage: 'consul export [options] DIR',
  about: `Writes keys as plain files, and policies, roles, auth methods, binding rules, config entries, prepared queries, failovers and replicated prefixes as HCL, into a new directory for "consul diff" and "consul apply". Tokens are never exported.

Without a flag that selects a kind, everything is exported:

    $ consul export production

Otherwise only the selected kinds are:

    $ consul export -kv=shop/ -policies -roles -config shop

The secrets of auth methods, prepared queries and certificates are written as "<hidden>", which "consul apply" leaves as they are in the cluster. So are the values of the keys under -kv-secrets.`,
  flags: [
    ...COMMON_FLAGS,
    boolFlag('auth-methods', 'Export the auth methods.'),
    boolFlag('binding-rules', 'Export the binding rules.'),
    boolFlag('config', 'Export the config entries.'),
    boolFlag('failovers', 'Export the failovers of services.'),
    stringsFlag('kv', 'Export the keys in this folder, or with / in the whole store. May be repeated.'),
    stringsFlag('kv-secrets', 'Prefix of keys that are secret, and that no diff shows. May be repeated.'),
    stringFlag('name', "Name of the set. Defaults to the directory's name."),
    boolFlag('policies', 'Export the ACL policies.'),
    boolFlag('queries', 'Export the prepared queries.'),
    boolFlag('replicated-prefixes', 'Export which KV prefixes are replicated.'),
    boolFlag('roles', 'Export the ACL roles.'),
    boolFlag('secrets', 'Also export secrets, into files that only their owner may read.'),
  ],
  run: (io, flags, args) => invoke(io, flags, args, undefined, (invocation) => exportTo(invocation, flags)),
})

function planOptions(flags: Partial<Record<'prune' | 'prune-ignored' | 'forget' | 'adopt', boolean>>): PlanOptions {
  const { prune = false, 'prune-ignored': pruneIgnored = false, forget = false, adopt = false } = flags
  if (pruneIgnored && !prune) throw new Refusal('-prune-ignored needs -prune')
  if (prune && forget) throw new Refusal('-prune and -forget exclude each other')
  return { prune, pruneIgnored, forget, adopt }
}

/** @param outcome printed after an error of `work` */
function invoke(
  io: Io,
  flags: HttpFlagValues & { format?: string; timeout?: number },
  args: readonly string[],
  outcome: string | undefined,
  work: (invocation: Invocation) => Promise<number>,
): Promise<number> {
  const { format = 'pretty', timeout } = flags
  const output = new Output(io, format === 'json')
  return output.run(async () => {
    if (!['pretty', 'json'].includes(format))
      throw new Refusal(`invalid format ${quoteGo(format)}: must be pretty or json`)
    if (args.length !== 1 || args[0] === '') throw new Refusal('this command takes one directory, after its flags')
    const timeoutMs = timeout === undefined ? TIMEOUT_MS : timeout / NANOS_PER_MS
    if (timeoutMs <= 0) throw new Refusal('-timeout must be positive')
    return work({ io, output, flags, directory: args[0]!, timeoutMs })
  }, outcome)
}

export const commands = { apply, diff, export: exportSet }
