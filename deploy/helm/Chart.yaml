apiVersion: v2
name: warren
description: A cluster of Warren, a message broker for clients written for RabbitMQ.
version: 0.18.0
appVersion: 0.18.0
