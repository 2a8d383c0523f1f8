/** The first argument of the process that acts as the agent's user (helper.ts). */
export const USER_HELPER = 'as-agent-user'
