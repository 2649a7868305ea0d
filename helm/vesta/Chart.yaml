apiVersion: v2
name: vesta
description: Vesta, a clustered XMPP server
type: application
version: 0.1.4
appVersion: 0.1.4
kubeVersion: ">=1.31.0-0"
keywords: [xmpp, chat, messaging]
annotations:
  artifacthub.io/category: streaming-messaging
  artifacthub.io/license: Apache-2.0
