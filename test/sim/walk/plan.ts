/** A plan and its text, such as `seed=7 servers=3 clients=2 join=s1 acl: stop c2; wait 36; start c2`. */
import { CHOICES, type Configuration, DEFAULT_CONFIGURATION } from './configuration.ts'

export type Action = readonly [step: string, ...args: string[]]

export interface Plan extends Configuration {
  /** Determines the simulated agents' random numbers and the network's timing. */
  seed: number
  servers: number
  clients: number
  features: readonly string[]
  actions: readonly Action[]
}

const DEFAULTS = { seed: 1, servers: 3, clients: 2 }

const ALL_CHOICES = Object.entries(CHOICES).flatMap(([key, options]) => options.map((option) => [key, option] as const))

const wordsOf = (text: string) => text.match(/\S+/g) ?? []

export function parsePlan(text: string): Plan {
  const colon = text.indexOf(':')
  const numbers = { ...DEFAULTS }
  const configuration = { ...DEFAULT_CONFIGURATION }
  const features: string[] = []
  for (const word of wordsOf(text.slice(0, Math.max(colon, 0)))) {
    const [, name, value] = /^(seed|servers|clients)=(\d+)$/.exec(word) ?? []
    const choice = ALL_CHOICES.find(([key, option]) => word === `${key}=${option}`)
    if (choice !== undefined) Object.assign(configuration, Object.fromEntries([choice]))
    else if (name === undefined) features.push(word)
    else numbers[name as keyof typeof numbers] = Number(value)
  }
  const lines = text
    .slice(colon + 1)
    .split(';')
    .map(wordsOf)
  const actions = lines.flatMap(([step, ...args]): Action[] => (step === undefined ? [] : [[step, ...args]]))
  return { ...numbers, ...configuration, features, actions }
}

export function formatPlan({ seed, servers, clients, features, actions, ...configuration }: Plan): string {
  const choices = Object.entries(configuration)
    .filter(([key, option]) => option !== DEFAULT_CONFIGURATION[key as keyof Configuration])
    .map((choice) => choice.join('='))
  const head = [`seed=${seed}`, `servers=${servers}`, `clients=${clients}`, ...choices, ...features]
  return `${head.join(' ')}: ${actions.map((action) => action.join(' ')).join('; ')}`
}

/** Servers are s1, s2 and so on, client agents c1, c2 and so on, and the server of the second datacenter is w1. */
export function agentsOf({ servers, clients, features }: Omit<Plan, 'actions'>): { initial: string[]; spare: string } {
  const numbered = (letter: string, length: number) => Array.from({ length }, (_, i) => `${letter}${i + 1}`)
  return {
    initial: [...numbered('s', servers), ...numbered('c', clients), ...(features.includes('dc2') ? ['w1'] : [])],
    spare: `s${servers + 1}`,
  }
}
