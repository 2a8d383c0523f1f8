/** `consul acl policy`: manages named sets of ACL rules. */
import type { Consul } from '../../api/index.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { refuseHiddenAfterCr } from '../../base/hcl/hcl.ts'
import { drain, SliceCounter } from '../../base/slices.ts'
import { emptyNameRules, emptyNameText, unknownRuleWords } from '../../model/acl/rule-words.ts'
import { requireFound, runWithAgent, withContext } from '../acl/errors.ts'
import { policyId } from '../acl/ids.ts'
import { showPolicies, showPolicy } from '../acl/policy-text.ts'
import { command, fail, group } from '../command.ts'
import type { Io } from '../command-types.ts'
import { boolFlag, FORMAT, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { readTextArgument } from '../input.ts'

const META = boolFlag('meta', "Also show each policy's hash and Raft indexes.")
const RULES = stringFlag('rules', 'Policy rules. Use @FILE to read them from a file, or - for standard input.')
const DATACENTERS = stringsFlag('valid-datacenter', 'Datacenter in which the policy applies. May be repeated.')
const DESCRIPTION = stringFlag('description', 'Description of the policy.')
const id = (what: string) => stringFlag('id', `ID of the policy to ${what}. A unique prefix is accepted.`)
const MISSING_ID_OR_NAME = 'Must specify either the -id or -name parameters'

/**
 * Resolves -id or -name to a policy ID.
 * @throws CommandError
 */
async function idOf(consul: Consul, { id: prefix = '', name = '' }: { id?: string; name?: string }): Promise<string> {
  return withContext('Error determining policy ID', prefix === '' ? idByName(consul, name) : policyId(consul, prefix))
}

async function idByName({ acl }: Consul, name: string): Promise<string> {
  const found = acl.policies.readByName(name)
  return (await requireFound(`Failed to find policy with name ${name}`, `No such policy with name: ${name}`, found)).ID
}

/** Consul's servers would accept rules that a comment hides, so the command refuses them itself. */
async function readRules(io: Io, source: string | undefined): Promise<string> {
  const rules = readTextArgument(io, source)
  drain(refuseHiddenAfterCr(rules, new SliceCounter()))
  return rules
}

/** Call it before a write, since a misspelled `policy` is also why the servers refuse the rules. */
function warnAboutRules(io: Io, rules = ''): void {
  for (const { word, line, likely } of unknownRuleWords(rules)) {
    const hint = likely === undefined ? '' : ` Did you mean ${quoteGo(likely)}?`
    io.err(`Warning: line ${line} of the rules: ${quoteGo(word)} is unknown here, and has no effect.${hint}`)
  }
  for (const rule of emptyNameRules(rules)) io.err(`Warning: line ${rule.line} of the rules: ${emptyNameText(rule)}.`)
}

const create = command({
  usage: 'consul acl policy create -name NAME [options]',
  about: 'Creates a policy.',
  flags: [
    ...ALL_HTTP_FLAGS,
    FORMAT,
    META,
    RULES,
    DATACENTERS,
    DESCRIPTION,
    stringFlag('name', 'Name of the policy. Required.'),
  ],
  async run(io, flags, _args, help) {
    const { name: Name = '', description: Description = '', 'valid-datacenter': Datacenters } = flags
    if (Name === '') {
      io.err("Missing require '-name' flag")
      return help()
    }
    return runWithAgent(io, flags, async ({ acl }) => {
      const Rules = await withContext('Error loading rules', readRules(io, flags.rules))
      warnAboutRules(io, Rules)
      const created = acl.policies.create({ Name, Description, Rules, Datacenters })
      return showPolicy(io, flags, await withContext('Failed to create new policy', created))
    })
  },
})

const list = command({
  usage: 'consul acl policy list [options]',
  about: 'Lists all policies.',
  flags: [...ALL_HTTP_FLAGS, FORMAT, META],
  run: (io, flags) =>
    runWithAgent(io, flags, async ({ acl }) => {
      const found = acl.policies.list({ stale: flags.stale })
      return showPolicies(io, flags, (await withContext('Failed to retrieve the policy list', found)).value)
    }),
})

const read = command({
  usage: 'consul acl policy read [options] POLICY',
  about: 'Shows one policy.',
  flags: [...ALL_HTTP_FLAGS, FORMAT, META, id('show'), stringFlag('name', 'Name of the policy to show.')],
  async run(io, flags) {
    const { id: prefix = '', name = '' } = flags
    if (prefix === '' && name === '') return fail(io, MISSING_ID_OR_NAME)
    return runWithAgent(io, flags, async (consul) => {
      const { policies } = consul.acl
      const options = { stale: flags.stale }
      const found = async () => {
        if (prefix === '') {
          const step = `Error reading policy ${quoteGo(`name:${name}`)}: Failed to find policy with name ${name}`
          return requireFound(step, `Error policy not found: ${name}`, policies.readByName(name, options))
        }
        const ID = await idOf(consul, flags)
        return withContext(`Error reading policy ${quoteGo(`id:${ID}`)}`, policies.read(ID, options))
      }
      const policy = await found()
      warnAboutRules(io, policy.Rules)
      return showPolicy(io, flags, policy)
    })
  },
})

const update = command({
  usage: 'consul acl policy update [options]',
  about: 'Updates a policy. Fields that are not specified keep their values, unless -no-merge is set.',
  flags: [
    ...ALL_HTTP_FLAGS,
    FORMAT,
    META,
    RULES,
    DATACENTERS,
    DESCRIPTION,
    id('update'),
    stringFlag('name', "Name of the policy to update. With -id, the policy's new name."),
    boolFlag('no-merge', 'Clear the fields that are not specified. Only the ID is kept.'),
  ],
  async run(io, flags) {
    const { id: prefix = '', name = '', description, 'valid-datacenter': Datacenters } = flags
    if (prefix === '' && name === '') return fail(io, MISSING_ID_OR_NAME)
    return runWithAgent(io, flags, async (consul) => {
      const { policies } = consul.acl
      const ID = await idOf(consul, flags)
      const Rules = await withContext('Error loading data source', readRules(io, flags.rules))
      const given = { ID, Name: name, Description: description ?? '', Rules, Datacenters }
      const wanted = async () => {
        if (flags['no-merge']) return given
        const before = await withContext(`Error reading policy ${quoteGo(ID)}`, policies.read(ID))
        return {
          ID,
          Name: flags.name ?? before.Name,
          Description: description ?? before.Description,
          Rules: flags.rules === undefined ? before.Rules : Rules,
          Datacenters: Datacenters ?? before.Datacenters,
        }
      }
      const policy = await wanted()
      warnAboutRules(io, policy.Rules)
      const updated = policies.update(ID, policy)
      return showPolicy(io, flags, await withContext(`Error updating policy ${quoteGo(ID)}`, updated))
    })
  },
})

const remove = command({
  usage: 'consul acl policy delete [options] -id POLICY',
  about: 'Deletes a policy.',
  flags: [...ALL_HTTP_FLAGS, id('delete'), stringFlag('name', 'Name of the policy to delete.')],
  async run(io, flags) {
    if (!flags.id && !flags.name) return fail(io, MISSING_ID_OR_NAME)
    return runWithAgent(io, flags, async (consul) => {
      const ID = await idOf(consul, flags)
      await withContext(`Error deleting policy ${quoteGo(ID)}`, consul.acl.policies.delete(ID))
      io.out(`Policy ${quoteGo(ID)} deleted successfully`)
      return 0
    })
  },
})

export const commands = {
  'acl policy': group(
    'consul acl policy <subcommand> [options] [args]',
    `Manages ACL policies.

    $ consul acl policy create -name=web -rules=@web.hcl
    $ consul acl policy list
    $ consul acl policy read -name=web
    $ consul acl policy update -name=web -rules=@web.hcl
    $ consul acl policy delete -name=web

Each subcommand has its own help.`,
  ),
  'acl policy create': create,
  'acl policy list': list,
  'acl policy read': read,
  'acl policy update': update,
  'acl policy delete': remove,
}
