/**
 * Finds a default user whose name or password is missing by accident, such as a key that a Kubernetes Secret lacks.
 * The missing part would be `guest`.
 */
import { ConfigError, type ResolvedConfig } from '../config.ts';
import type { Environment, Problem } from '../setting.ts';

const NO_USER: Problem = {
  origin: 'RABBITMQ_DEFAULT_USER',
  text: 'missing or empty, expected the name of default_user (in Kubernetes, the key "username" of the Secret)',
};
const NO_PASSWORD: Problem = {
  origin: 'RABBITMQ_DEFAULT_PASS',
  text: 'missing or empty, expected the password of default_user (in Kubernetes, the key "password" of the Secret)',
};

/** @throws ConfigError if `warren.require_default_user` is set, and the login is configured but incomplete */
export function requireDefaultLogin({ values, isSet }: ResolvedConfig, environment: Environment): void {
  const hasVariable = [NO_USER, NO_PASSWORD].some(({ origin }) => environment[origin] !== undefined);
  if (!values.isDefaultUserRequired || !(hasVariable || isSet.has('defaultUser') || isSet.has('defaultPass'))) return;
  const hasPassword = isSet.has('defaultPass') && values.defaultPass.expose() !== '';
  const problems = [...(isSet.has('defaultUser') ? [] : [NO_USER]), ...(hasPassword ? [] : [NO_PASSWORD])];
  if (problems.length > 0) throw new ConfigError(problems);
}

/**
 * Returns a problem if a named user lacks its password in a pod, or because the variable is empty. In other cases, the
 * password is `guest`, as in RabbitMQ, and the node raises a warning.
 */
export function missingPassword({ values, isSet }: ResolvedConfig, environment: Environment): readonly Problem[] {
  if (values.defaultUser === 'guest' || isSet.has('defaultPass')) return [];
  return values.peerDiscovery === 'k8s' || environment[NO_PASSWORD.origin] === '' ? [NO_PASSWORD] : [];
}
