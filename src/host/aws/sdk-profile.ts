/** The AWS SDK's provider for profiles. It includes clients for STS and SSO, so it is loaded on first use. */
export { fromIni } from '@aws-sdk/credential-provider-ini'
