/** Declares the files with which a pod logs in to the Kubernetes API. Source: rabbitmq_peer_discovery_k8s. */
import { scalar } from '../setting.ts';
import { filledText } from '../values.ts';

/** Directory in which Kubernetes puts token, ca.crt and namespace. */
export const SERVICE_ACCOUNT_DIR = '/var/run/secrets/kubernetes.io/serviceaccount';

export const kubernetesSettings = {
  kubernetesTokenFile: scalar({
    key: 'cluster_formation.k8s.token_path',
    type: filledText,
    default: `${SERVICE_ACCOUNT_DIR}/token`,
    doc: 'File with the token that peer discovery sends to the Kubernetes API.',
  }),
  kubernetesCaFile: scalar({
    key: 'cluster_formation.k8s.cert_path',
    type: filledText,
    default: `${SERVICE_ACCOUNT_DIR}/ca.crt`,
    doc: 'File with the certificate authority of the Kubernetes API.',
  }),
  kubernetesNamespaceFile: scalar({
    key: 'cluster_formation.k8s.namespace_path',
    type: filledText,
    default: `${SERVICE_ACCOUNT_DIR}/namespace`,
    doc: 'File with the namespace of the pod.',
  }),
};
