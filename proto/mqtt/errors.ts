/**
 * The reason codes of MQTT 5, and the error that carries one. They are used for all versions, and converted
 * when a packet is written for an older client.
 *
 * Source: MQTT 5.0 §2.4 and §4.13; MQTT 3.1.1 §3.2.2.3.
 */

export const ReasonCode = {
  success: 0x00,
  disconnectWithWill: 0x04,
  noMatchingSubscribers: 0x10,
  noSubscriptionExisted: 0x11,
  continueAuthentication: 0x18,
  reauthenticate: 0x19,
  unspecifiedError: 0x80,
  malformedPacket: 0x81,
  protocolError: 0x82,
  implementationSpecificError: 0x83,
  unsupportedProtocolVersion: 0x84,
  clientIdNotValid: 0x85,
  badUsernameOrPassword: 0x86,
  notAuthorized: 0x87,
  serverUnavailable: 0x88,
  serverBusy: 0x89,
  serverShuttingDown: 0x8b,
  badAuthenticationMethod: 0x8c,
  keepAliveTimeout: 0x8d,
  sessionTakenOver: 0x8e,
  topicFilterInvalid: 0x8f,
  topicNameInvalid: 0x90,
  packetIdInUse: 0x91,
  packetIdNotFound: 0x92,
  receiveMaximumExceeded: 0x93,
  topicAliasInvalid: 0x94,
  packetTooLarge: 0x95,
  messageRateTooHigh: 0x96,
  quotaExceeded: 0x97,
  administrativeAction: 0x98,
  payloadFormatInvalid: 0x99,
  retainNotSupported: 0x9a,
  qosNotSupported: 0x9b,
  useAnotherServer: 0x9c,
  sharedSubscriptionsNotSupported: 0x9e,
} as const;
export type ReasonCode = (typeof ReasonCode)[keyof typeof ReasonCode];

/** A refusal of what a client has sent. The message is suitable for the log and for a reason string. */
export class MqttError extends Error {
  readonly reasonCode: number;

  constructor(reasonCode: number, message: string) {
    super(message);
    this.name = 'MqttError';
    this.reasonCode = reasonCode;
  }
}

export function malformed(message: string): MqttError {
  return new MqttError(ReasonCode.malformedPacket, message);
}

export function protocolError(message: string): MqttError {
  return new MqttError(ReasonCode.protocolError, message);
}

/** Formats a byte for an error text. */
export function hexByte(value: number): string {
  return `0x${value.toString(16).padStart(2, '0')}`;
}

export const RETURN_CODE_UNAVAILABLE = 3;

/** Returns the return code of CONNACK before MQTT 5, or null if the connection is closed without CONNACK. */
export function connectReturnCode(reasonCode: number): number | null {
  switch (reasonCode) {
    case ReasonCode.success:
      return 0;
    case ReasonCode.unsupportedProtocolVersion:
      return 1;
    case ReasonCode.clientIdNotValid:
      return 2;
    case ReasonCode.badUsernameOrPassword:
      return 4;
    case ReasonCode.notAuthorized:
    case ReasonCode.quotaExceeded:
      return 5;
    case ReasonCode.malformedPacket:
    case ReasonCode.protocolError:
    case ReasonCode.topicNameInvalid:
    case ReasonCode.packetTooLarge:
      return null;
    default:
      return RETURN_CODE_UNAVAILABLE;
  }
}
